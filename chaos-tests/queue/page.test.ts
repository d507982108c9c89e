/** Checks that the example of docs/queue.md compiles against the package and runs as printed. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { startCluster } from '../../node/testing/cluster.ts'
import { Reject } from '../../queue/queue.ts'
import { numbered, QueueFixture } from './queue-fixture.ts'

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url))
/** The directory is inside the package, so that the example can import the package by name. */
const PLACE = join(REPOSITORY, 'dist/examples')
const OPTIONS = '--ignoreConfig --strict --target es2023 --module nodenext --types node'.split(' ')

describe('docs/queue.md', () => {
  it('the example prints its job, and ends on Ctrl-C', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    mkdirSync(PLACE, { recursive: true })
    const folder = mkdtempSync(join(PLACE, 'queue-'))
    try {
      const page = readFileSync(join(REPOSITORY, 'docs/queue.md'), 'utf8')
      const example = /```ts\n([\s\S]*?)```/.exec(page)![1]!
      const source = join(folder, 'mails.mts')
      writeFileSync(source, example.replace('localhost:9092', nodes.bootstrap))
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
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it('one slot serves three nodes, with retries and dead letters', async () => {
    await using nodes = await startCluster({ nodes: 3 })
    await using q = new QueueFixture(nodes.brokers.join(','), { partitions: 3 })
    await q.add(...numbered(9), 'rejected')
    const options = { backoff: 10, deadLetter: q.deadLetter, onCompleted: q.onCompleted }
    await q.jobs.work(options, (job, { attempt }) => {
      if (job === 'rejected') throw new Reject('no')
      if (attempt === 1) throw new Error('not yet')
    })
    await q.untilCompleted(9)
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    assert.deepEqual(q.completed.sort(), numbered(9))
    assert.equal(q.events('queue.job_failed').length, 9)
  })
})
