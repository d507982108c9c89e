/** The examples in README.md compile and do what the page says. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { ensureBuilt } from '../../base/testing/build.ts'
import { planNodes } from '../../cli/dev/dev-node.ts'
import { startCluster } from '../../testing/cluster.ts'
import { printedExamples } from './examples.ts'

ensureBuilt()

const ROOT = join(import.meta.dirname, '../../')
const TSC_OPTIONS = '--ignoreConfig --strict --target es2023 --module nodenext --types node'

function codeBlocks(language: string): string[] {
  const page = readFileSync(join(ROOT, 'README.md'), 'utf8')
  const blocks = [...page.matchAll(/^```(\w*)\n([\s\S]*?)^```/gm)]
  return blocks.filter((block) => block[1] === language).map((block) => block[2]!)
}

function runNode(...args: readonly string[]): void {
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
}

describe('README.md', () => {
  let folder = ''

  before(() => {
    // The folder is inside the package so that `odradek/testing` resolves by self-reference.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    folder = mkdtempSync(join(ROOT, 'dist/examples/readme-'))
    const names = ['hello.mts', 'failover.test.mts']
    const examples = names.map((name) => printedExamples().find(({ file }) => file === name)!.code)
    const files = names.map((name) => join(folder, name))
    examples.forEach((text, i) => {
      writeFileSync(files[i]!, text.replace("'localhost:9092'", 'process.argv[2]!'))
    })
    runNode(join(ROOT, 'node_modules/typescript/bin/tsc'), ...TSC_OPTIONS.split(' '), ...files)
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  it('has a client example that prints the record it produced', async () => {
    await using cluster = await startCluster()
    const child = spawn(process.execPath, [join(folder, 'hello.mjs'), cluster.brokers[0]!], {
      stdio: ['ignore', 'pipe', 'ignore'],
    })
    const closed = once(child, 'close')
    try {
      const [line] = await Promise.race([once(createInterface(child.stdout), 'line'), closed])
      assert.equal(line, 'ann: hello')
    } finally {
      child.kill()
      await closed
    }
  })

  it('has a startCluster() example that passes', () => runNode(join(folder, 'failover.test.mjs')))

  it('shows the addresses and directories of the nodes that npm start runs', () => {
    const rows = codeBlocks('text')[0]!.split('\n').slice(1, 4)
    assert.deepEqual(
      rows.map((row) => row.trim().split(/ +/).slice(3)),
      planNodes('.odradek', 3, 9092).map(({ id, kafka, httpPort }) => [
        kafka,
        `http://127.0.0.1:${httpPort}`,
        `.odradek/${id}`,
      ]),
    )
  })
})
