/**
 * Runs a test that uses `odradek/testing` under each popular test runner, from the packed tarball.
 * Jest needs its own cases because it loads modules itself, in a separate V8 context: by default it
 * cannot load ES modules, and errors from Node's own modules fail `instanceof Error` there.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Report } from './report.ts'
import { must } from './tools.ts'

const PACKAGES = ['jest@30', 'vitest@3', 'mocha@11', 'kafkajs@2.2.4']
const TESTING = 'odradek/testing'
const TIMEOUT_MS = 60_000
const JEST = 'node_modules/jest/bin/jest.js'
const MOCHA = ['node_modules/mocha/bin/mocha.js', '--timeout', String(TIMEOUT_MS)]
const JEST_FLAGS = ['--runInBand', `--testTimeout=${TIMEOUT_MS}`]

/** The names that the generated test imports, by module. */
const IMPORTS = {
  'node:assert': 'strict: assert',
  'node:fs': 'mkdtempSync',
  kafkajs: 'Kafka, logLevel',
  [TESTING]: 'startCluster',
}
const REQUIRES = Object.entries(IMPORTS).map(([id, names]) => `const {${names}} = require('${id}')`)
const ES_IMPORTS = Object.entries(IMPORTS).map(([id, names]) => {
  return ['import', `{${names.replace(':', ' as')}}`, 'from', `'${id}'`].join(' ')
})
const importOfIt = (id: string): string => ['import { it }', 'from', `'${id}'`].join(' ')

const TEST = `
async function append(cluster) {
  const kafka = new Kafka({ brokers: cluster.brokers, logLevel: logLevel.NOTHING })
  const producer = kafka.producer()
  await producer.connect()
  try {
    const [{ baseOffset }] = await producer.send({ topic: 't', messages: [{ value: 'v' }] })
    return baseOffset
  } finally {
    await producer.disconnect()
  }
}

it('keeps records when a node is killed', async () => {
  const cluster = await startCluster({ nodes: 3 })
  try {
    assert.equal(await append(cluster), '0')
    await cluster.nodes[0].kill()
    await cluster.nodes[0].start()
    assert.equal(await append(cluster), '1')
  } finally {
    await cluster.stop()
  }
})

it('reopens a directory', async () => {
  const directory = mkdtempSync('data-') + '/new'
  for (const offset of ['0', '1']) {
    const cluster = await startCluster({ nodes: 1, directory })
    try {
      assert.equal(await append(cluster), offset)
    } finally {
      await cluster.stop()
    }
  }
})
`

interface Runner {
  readonly name: string
  readonly file: string
  readonly head: readonly string[]
  /** The arguments of Node, before the name of the file. */
  readonly args: readonly string[]
}

const RUNNERS: readonly Runner[] = [
  { name: 'Jest', file: 'jest.test.js', head: REQUIRES, args: [JEST, ...JEST_FLAGS] },
  {
    name: 'Jest with ES modules',
    file: 'jest-esm.test.mjs',
    head: ES_IMPORTS,
    args: ['--experimental-vm-modules', JEST, ...JEST_FLAGS],
  },
  {
    name: 'Vitest',
    file: 'vitest.test.mjs',
    head: [...ES_IMPORTS, importOfIt('vitest')],
    args: ['node_modules/vitest/vitest.mjs', 'run', `--testTimeout=${TIMEOUT_MS}`],
  },
  { name: 'Mocha', file: 'mocha.test.mjs', head: ES_IMPORTS, args: MOCHA },
  { name: 'Mocha with CommonJS', file: 'mocha.test.cjs', head: REQUIRES, args: MOCHA },
  {
    name: 'node:test',
    file: 'node.test.mjs',
    head: [...ES_IMPORTS, importOfIt('node:test')],
    args: ['--test'],
  },
]

/** Creates `folder` and installs into it. `install` holds npm's flags and the tarball's path. */
export async function checkTestRunners(
  report: Report,
  folder: string,
  install: readonly string[],
): Promise<void> {
  const isInstalled = await report.check('package: installed next to test runners', async () => {
    mkdirSync(folder)
    writeFileSync(join(folder, 'package.json'), '{ "private": true }\n')
    await must('npm', ['install', ...install, ...PACKAGES], { cwd: folder })
    return PACKAGES.join(', ')
  })
  if (!isInstalled) return
  for (const { name, file, head, args } of RUNNERS) {
    await report.check(`package: ${TESTING} under ${name}`, async () => {
      writeFileSync(join(folder, file), `${head.join('\n')}\n${TEST}`)
      // A runner that does not exit, because the cluster left a handle open, fails by timeout.
      await must(process.execPath, [...args, file], { cwd: folder, limitMs: 3 * TIMEOUT_MS })
      return undefined
    })
  }
}
