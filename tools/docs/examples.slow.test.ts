/**
 * The printed examples have instructions and compile against the package's declarations, and those
 * of the guides run. `examples.suite.ts` runs all of them from the packed package.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { startCluster } from '../../testing/cluster.ts'
import { ROOT } from '../test/files.ts'
import { printedExamples } from './examples.ts'
import { PRINTED_BROKER, scriptOf } from './program.ts'
import { checkExample } from './scenarios.ts'

const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')
/** The error for a type that is imported from a module without declarations. */
const TYPE_OF_MISSING_PACKAGE = 'error TS2709'
const GUIDES = /^(README|docs\/build\/(client|embedding|queue|schemas|streams))\.md$/
/** `readme.slow.test.ts` and the `page.slow.test.ts` of the queue and of streams run these. */
const RUN_ELSEWHERE = [
  'hello.mts',
  'failover.test.mts',
  'mails.mts',
  'analytics.mts',
  'counter.mts',
]

describe('tools/docs/examples', () => {
  let cwd = ''

  beforeEach(() => {
    // The folder is inside the package, so that `odradek/*` resolves by self-reference.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    cwd = mkdtempSync(join(ROOT, 'dist/examples/printed-'))
  })
  afterEach(() => rmSync(cwd, { recursive: true, force: true }))

  it('have distinct file names, and commands that name the file', () => {
    const examples = printedExamples()
    assert.equal(new Set(examples.map(({ file }) => file)).size, examples.length)
    for (const { file, command } of examples) assert.ok(command.endsWith(file), command)
  })

  /** Type-checks the examples with this extension. A package that we lack has the type `any`. */
  function checkTypes(extension: string, ...flags: string[]): void {
    const examples = printedExamples()
    const files = examples.flatMap(({ file, code, otherFiles }) => {
      return Object.entries({ ...otherFiles, [file]: code })
    })
    for (const [name, code] of files)
      if (name.endsWith(extension)) writeFileSync(join(cwd, name), code)
    const missing = examples
      .flatMap(({ packages }) => packages)
      .filter((name) => !existsSync(join(ROOT, 'node_modules', name)))
    const declarations = missing
      .flatMap((name) => [name, `${name}/*`])
      .map((name) => `declare module '${name}'\n`)
    writeFileSync(join(cwd, 'missing.d.ts'), declarations.join(''))
    const tsc = (...args: string[]) =>
      spawnSync(process.execPath, [TSC, ...args], { cwd, encoding: 'utf8' })
    assert.equal(tsc('--init').status, 0)
    const { status, stdout } = tsc('--noEmit', ...flags)
    const lines = stdout.split('\n').filter((line) => line !== '')
    assert.ok(status === 0 || lines.length > 0, `tsc exited with code ${status}`)
    assert.deepEqual(
      lines.filter((line) => !line.includes(TYPE_OF_MISSING_PACKAGE)),
      [],
    )
  }

  it('in TypeScript pass the type check, with the flags that tsc --init writes', () => {
    checkTypes('.mts', '--types', 'node')
  })

  it('in JavaScript pass the type check without its strict flags', () => {
    const lenient = ['--strict', 'false', '--exactOptionalPropertyTypes', 'false']
    checkTypes('.mjs', '--types', 'node,mocha', '--allowJs', '--checkJs', ...lenient)
  })

  for (const { page, file, code, packages } of printedExamples()) {
    const needsPackages = packages.length > 0
    if (!GUIDES.test(page) || needsPackages || RUN_ELSEWHERE.includes(file)) continue
    it(`${page}: ${file} does what the page says`, async function () {
      if (process.platform === 'win32') skip(this, 'because it signals a process group')
      await using cluster = code.includes(PRINTED_BROKER)
        ? await startCluster({ nodes: 1 })
        : undefined
      writeFileSync(join(cwd, 'example.mjs'), scriptOf(file, cluster?.bootstrap ?? ''))
      const project = { cwd, env: {} }
      await checkExample(file, project, [process.execPath, 'example.mjs'], (words) => {
        return [process.execPath, PROGRAM, ...words, '-b', cluster!.bootstrap]
      })
    })
  }
})
