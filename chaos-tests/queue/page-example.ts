/**
 * The example of docs/build/queue.md, which must compile against the package and run as printed.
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

/** Checks that the example prints its job, and ends on Ctrl-C. */
export async function checkExample(bootstrap: string): Promise<void> {
  mkdirSync(PLACE, { recursive: true })
  using scratch = mkdtempDisposableSync(join(PLACE, 'queue-'))
  const folder = scratch.path
  const page = readFileSync(join(REPOSITORY, 'docs/build/queue.md'), 'utf8')
  const example = /```ts\n([\s\S]*?)```/.exec(page)![1]!
  const source = join(folder, 'mails.mts')
  writeFileSync(source, example.replace('localhost:9092', bootstrap))
  const tsc = join(REPOSITORY, 'node_modules/typescript/bin/tsc')
  const compiled = spawnSync(process.execPath, [tsc, ...OPTIONS, source], { encoding: 'utf8' })
  assert.equal(compiled.status, 0, compiled.stdout)
  const child = spawn(process.execPath, [join(folder, 'mails.mjs')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = once(child, 'close')
  const printed = await Promise.race([once(createInterface(child.stdout), 'line'), ended])
  child.kill('SIGINT')
  assert.deepEqual([printed, await ended], [['user@example.com 1'], [null, 'SIGINT']])
}
