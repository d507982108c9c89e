/** Checks that `.ci/long` runs every suite, check script, test program and benchmark. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join, posix, relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'
import { commandsOf, PARTS } from './parts.ts'

/** The npm scripts that no part runs, with the reason. */
const OTHER_SCRIPTS: Readonly<Record<string, string>> = {
  build: '.ci/long builds before it runs a part',
  start: 'starts a development cluster',
  format: 'changes the sources',
  coverage: 'repeats `npm test`, and has no threshold',
  sbom: 'prints a file',
  'docs:write': 'changes the manual',
  protocol: 'rewrites the test data from a release of Kafka',
  release: 'writes a release',
  clean: 'deletes the build',
  prepare: 'builds',
}
const TEST_CODE = /^(chaos-tests|tools\/(compat|bench))\/|\/testing\//

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const sources = filesBelow(ROOT, '.ts').map((path) => relative(ROOT, path).replaceAll('\\', '/'))
const scripts: Readonly<Record<string, string>> = JSON.parse(read('package.json')).scripts
const commands = PARTS.flatMap(commandsOf)
const scriptsRun = commands.flatMap((command) => /^npm (?:run )?(\S+)/.exec(command)?.[1] ?? [])
/** The words of all commands, including those of the npm scripts that they run. */
const words = [...commands, ...scriptsRun.map((name) => scripts[name] ?? '')].join(' ').split(' ')

/** Returns the files of test code that no other file imports or starts. */
function testPrograms(): string[] {
  const texts = new Map(sources.map((path) => [path, read(path)]))
  const imported = new Set(
    [...texts].flatMap(([path, text]) =>
      [...text.matchAll(/'(\.[^']*\.ts)'/g)].map(([, name]) => posix.join(path, '..', name!)),
    ),
  )
  // A file that parses options is meant for the command line. Any other is a child process.
  const isStarted = (path: string) => {
    const name = new RegExp(`['/]${posix.basename(path, '.ts')}(\\.ts)?'`)
    const isNamed = [...texts].some(([other, text]) => other !== path && name.test(text))
    return isNamed && !/\b(checkedArgs|parseArgs)\(/.test(texts.get(path)!)
  }
  return sources
    .filter((path) => TEST_CODE.test(path) && !/\.(test|suite|d)\.ts$/.test(path))
    .filter((path) => !imported.has(path) && !isStarted(path))
}

describe('tools/ci/parts', () => {
  it('runs each suite exactly once', () => {
    const suites = sources.filter((path) => path.endsWith('.suite.ts'))
    assert.ok(suites.includes('chaos-tests/sim/regressions.suite.ts'))
    assert.deepEqual(words.filter((word) => word.endsWith('.suite.ts')).sort(), suites.sort())
  })

  it('runs each npm script that checks something', () => {
    const isRun = (name: string) =>
      scriptsRun.includes(name) || /\bci\/long\b/.test(scripts[name] ?? '')
    const others = Object.keys(scripts).filter((name) => !isRun(name))
    assert.deepEqual(others.sort(), Object.keys(OTHER_SCRIPTS).sort())
  })

  it('runs each test program', () => {
    const programs = testPrograms()
    assert.ok(programs.includes('chaos-tests/durability/kill.ts'))
    const isRun = (path: string) => words.includes(path)
    assert.deepEqual(
      programs.filter((path) => !isRun(path)),
      [],
    )
  })

  it('runs all benchmarks, by naming none', () => {
    assert.ok(commands.includes('npm run bench -- --short'))
  })

  it('names only scripts and programs that exist, and has no empty part', () => {
    for (const name of scriptsRun) assert.ok(name in scripts, name)
    for (const word of words.filter((word) => /\.ts$/.test(word))) {
      assert.ok(existsSync(join(ROOT, word)), word)
    }
    for (const part of PARTS) assert.notEqual(commandsOf(part).length, 0, part.name)
  })
})
