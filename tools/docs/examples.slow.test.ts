/** The printed examples have instructions and compile. `examples.suite.ts` runs them. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from '../test/files.ts'
import { printedExamples } from './examples.ts'

const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')
/** The packages of the examples that this repository has, or that no example imports. */
const HAVE_TYPES = ['kafkajs', 'tsx']

describe('tools/docs/examples', () => {
  it('have distinct file names, and commands that name the file', () => {
    const examples = printedExamples()
    assert.equal(new Set(examples.map(({ file }) => file)).size, examples.length)
    for (const { file, command, earlier } of examples) {
      for (const one of [command, earlier?.command ?? command]) assert.ok(one.endsWith(file), one)
    }
  })

  it('pass the type check, with the flags that tsc --init writes', () => {
    // The folder is inside the package, so that `odradek/*` resolves by self-reference.
    mkdirSync(join(ROOT, 'dist/examples'), { recursive: true })
    const cwd = mkdtempSync(join(ROOT, 'dist/examples/printed-'))
    try {
      const examples = printedExamples().filter(({ file, packages }) => {
        return file.endsWith('.mts') && packages.every((name) => HAVE_TYPES.includes(name))
      })
      for (const { file, code } of examples) writeFileSync(join(cwd, file), code)
      const tsc = (...args: string[]) =>
        spawnSync(process.execPath, [TSC, ...args], { cwd, encoding: 'utf8' })
      assert.equal(tsc('--init').status, 0)
      const { status, stdout } = tsc('--noEmit', '--types', 'node')
      assert.equal(status, 0, stdout)
    } finally {
      rmSync(cwd, { recursive: true, force: true })
    }
  })
})
