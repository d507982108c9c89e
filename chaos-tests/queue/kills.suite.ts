/**
 * Adds jobs to a queue on three nodes while workers and nodes are killed. No job may be lost, and
 * none may run again after the broker has confirmed its acceptance.
 *
 * QUEUE_JOBS and QUEUE_KILLS set the size. The full run is QUEUE_JOBS=100000 QUEUE_KILLS=50.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { sleep, temporaryDirectory } from '../cluster/processes.ts'
import { ServerGroup, waitUntilInSync } from '../cluster/server-group.ts'
import { Programs } from '../streams/programs.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const JOBS = Number(process.env['QUEUE_JOBS'] ?? 6000)
const KILLS = Number(process.env['QUEUE_KILLS'] ?? 6)
const WORKERS = 3
const IN_SYNC_MS = 120_000
/** A short session makes the partitions of a killed worker available to the others sooner. */
const SETTINGS = {
  ...QUICK_SETTINGS,
  'group.share.min.heartbeat.interval.ms': '1000',
  'group.share.heartbeat.interval.ms': '1000',
  'group.share.min.session.timeout.ms': '6000',
  'group.share.session.timeout.ms': '6000',
}

/** Returns the jobs whose handlers finished, and those that ran after a confirmed accept. */
function historyOf(path: string) {
  const done = new Set<string>()
  const accepted = new Set<string>()
  const repeated: string[] = []
  let runs = 0
  for (const line of readFileSync(path, { encoding: 'utf8', flag: 'a+' }).split('\n')) {
    const [event, job] = line.split(' ') as [string, string]
    if (event === 'run') runs++
    if (event === 'done') done.add(job)
    if (event !== 'done' && accepted.has(job)) repeated.push(line)
    if (event === 'accepted') accepted.add(job)
  }
  return { done, accepted, repeated, runs }
}

describe('odradek/queue under kills', function () {
  this.timeout(300_000 + KILLS * 30_000)

  it(`completes ${JOBS} jobs while workers and nodes are killed ${KILLS} times`, async () => {
    const nodes = await ServerGroup.start({ peer: 'odradek', count: 3, properties: SETTINGS })
    const directory = temporaryDirectory('queue')
    const path = join(directory, 'events')
    const q = new QueueFixture(nodes.bootstrap, { partitions: 6 })
    const programs = new Programs('../queue/counting-worker.js', q.brokers, q.name, path)
    try {
      const jobs = numbered(JOBS)
      await q.add(jobs[0]!)
      const workers = Array.from({ length: WORKERS }, () => programs.start())
      const step = Math.ceil(JOBS / KILLS)
      for (let kill = 0; kill < KILLS; kill++) {
        const { runs } = historyOf(path)
        const added = q.add(...jobs.slice(1 + kill * step, 1 + (kill + 1) * step))
        await q.until('the new jobs are running', () => historyOf(path).runs > runs + step / 10)
        await sleep(Math.random() * 100)
        const victim = (kill >> 1) % 3
        if (kill % 2 === 0) {
          await programs.end(workers[victim]!, 'SIGKILL')
          workers[victim] = programs.start()
        } else {
          await nodes.nodes[victim]!.kill()
          await nodes.nodes[victim]!.start()
          await waitUntilInSync(q.client.cluster, null, IN_SYNC_MS)
        }
        await added
      }
      await q.until('no job is unfinished', async () => {
        return JSON.parse(await q.cli('describe', '-o', 'json')).unfinished === 0
      })
      const { done, accepted, repeated, runs } = historyOf(path)
      console.log(`${runs} attempts and ${accepted.size} confirmed accepts for ${JOBS} jobs`)
      assert.deepEqual(
        jobs.filter((job) => !done.has(job)),
        [],
        'jobs were lost',
      )
      assert.deepEqual(repeated, [], 'jobs were delivered after a confirmed accept')
      assert.deepEqual(programs.lines, [], 'a worker failed')
    } finally {
      await programs.endAll()
      await q[Symbol.asyncDispose]()
      await nodes.remove()
      rmSync(directory, { recursive: true })
    }
  })
})
