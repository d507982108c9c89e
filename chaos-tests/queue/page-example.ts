/**
 * The examples of docs/build/queue.md, which must compile against the package and run as printed.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { ensureBuilt } from '../../base/testing/build.ts'

ensureBuilt()

const REPOSITORY = join(import.meta.dirname, '../../')
/** The directory is inside the package, so that the example can import the package by name. */
const PLACE = join(REPOSITORY, 'dist/examples')
const OPTIONS = '--ignoreConfig --strict --target es2023 --module nodenext --types node'.split(' ')

/** Compiles the example that follows the name of its file, and starts it. */
function start(folder: string, name: string, bootstrap: string) {
  const page = readFileSync(join(REPOSITORY, 'docs/build/queue.md'), 'utf8')
  const example = /```ts\n([\s\S]*?)```/.exec(page.slice(page.indexOf(`${name}.mts`)))![1]!
  const source = join(folder, `${name}.mts`)
  writeFileSync(source, example.replace('localhost:9092', bootstrap))
  const tsc = join(REPOSITORY, 'node_modules/typescript/bin/tsc')
  const compiled = spawnSync(process.execPath, [tsc, ...OPTIONS, source], { encoding: 'utf8' })
  assert.equal(compiled.status, 0, compiled.stdout)
  return spawn(process.execPath, [join(folder, `${name}.mjs`)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
}

function scratchFolder() {
  mkdirSync(PLACE, { recursive: true })
  return mkdtempDisposableSync(join(PLACE, 'queue-'))
}

/** Checks that the example of outcomes prints both, and exits. */
export async function checkOutcomesExample(bootstrap: string): Promise<void> {
  using scratch = scratchFolder()
  const child = start(scratch.path, 'lengths', bootstrap)
  const [lines, ended] = await Promise.all([
    Array.fromAsync(createInterface(child.stdout)),
    once(child, 'close'),
  ])
  assert.deepEqual(lines, ["{ status: 'completed', result: 5 }", "{ status: 'cancelled' }"])
  assert.deepEqual(ended, [0, null])
}

/** Checks that the first example prints its job, and ends on Ctrl-C. */
export async function checkExample(bootstrap: string): Promise<void> {
  using scratch = scratchFolder()
  const child = start(scratch.path, 'mails', bootstrap)
  const ended = once(child, 'close')
  const printed = await Promise.race([once(createInterface(child.stdout), 'line'), ended])
  child.kill('SIGINT')
  assert.deepEqual([printed, await ended], [['user@example.com 1'], [null, 'SIGINT']])
}
