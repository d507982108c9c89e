/** Checks that `.ci/long` or `.ci/search` runs every suite, test program and benchmark. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join, posix, relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'
import { PARTS, type Part, searchParts } from './parts.ts'

const SEARCH = searchParts(7)
const TEST_CODE = /^(chaos-tests|tools\/(compat|bench))\/|\/testing\//

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8')
const sources = filesBelow(ROOT, '.ts').map((path) => relative(ROOT, path).replaceAll('\\', '/'))
const scripts: Readonly<Record<string, string>> = JSON.parse(read('package.json')).scripts
const wordsOf = (parts: readonly Part[]) =>
  parts.flatMap((part) => part.commands.join(' ').split(' '))
const commands = [...PARTS, ...SEARCH].flatMap((part) => part.commands)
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
  it('has at most 12 parts in the release check', () => {
    assert.ok(PARTS.length <= 12, 'add the command to an existing part, or to the search')
  })

  it('runs each suite in the search, and at most once in the release check', () => {
    const suitesOf = (parts: readonly Part[]) =>
      wordsOf(parts).filter((word) => word.endsWith('.suite.ts'))
    const suites = sources.filter((path) => path.endsWith('.suite.ts'))
    assert.deepEqual(new Set(suitesOf(SEARCH)), new Set(suites))
    const checked = suitesOf(PARTS)
    assert.ok(checked.includes('chaos-tests/sim/regressions.suite.ts'))
    assert.deepEqual(checked, [...new Set(checked)])
  })

  it('repeats no command of the release check in the search', () => {
    const checked = new Set(PARTS.flatMap((part) => part.commands))
    const repeated = SEARCH.flatMap((part) => part.commands).filter((one) => checked.has(one))
    assert.deepEqual(repeated, [])
  })

  it('runs each test program', () => {
    const programs = testPrograms()
    assert.ok(programs.includes('chaos-tests/durability/kill.ts'))
    assert.deepEqual(
      programs.filter((path) => !words.includes(path)),
      [],
    )
  })

  it('runs all benchmarks, by naming none', () => {
    assert.ok(commands.includes('npm run bench -- --short'))
  })

  it('names only scripts and programs that exist, and has no empty part', () => {
    for (const name of scriptsRun) assert.ok(name in scripts, name)
    for (const word of words.filter((word) => /\.(ts|sh)$/.test(word))) {
      assert.ok(existsSync(join(ROOT, word)), word)
    }
    for (const part of [...PARTS, ...SEARCH]) assert.notEqual(part.commands.length, 0, part.name)
  })
})
