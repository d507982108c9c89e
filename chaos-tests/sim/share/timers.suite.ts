/**
 * Adds delayed jobs, IDs and a schedule while nodes fail, and then compares the queue's log with
 * what was confirmed.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { headerOf } from '../../../libraries/queue/context.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'
import { injectFault } from './simulation.ts'

const PARTITIONS = 3
const FAULTS = 4
const DELAY_MS_MAX = 15_000
const TICK_MS = 700
/** The clocks of the simulated machines differ by less than this. */
const SKEW_MS = 2000

/** A job's fate is unknown if its `add` or `cancel` has failed. */
interface Expected {
  fate: 'queued' | 'cancelled' | 'unknown'
  readonly dueMs: number
}

async function readJobs(q: SimQueue) {
  const consumer = new Fetcher(q.client, { startAt: 'earliest', maxWaitMs: 50 })
  const jobs: { id: string; timestampMs: number }[] = []
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const endOffset = await consumer.offset(q.name, partition, 'latest')
    await consumer.assign([{ topic: q.name, partition }])
    while (consumer.positions()[0]!.offset < endOffset) {
      for (const record of await consumer.poll()) {
        jobs.push({ id: headerOf(record, 'odradek.id')!, timestampMs: record.timestampMs })
      }
    }
  }
  return jobs
}

async function play(all: Operated, random: SimRandom): Promise<void> {
  const q = await SimQueue.open(all, 'jobs', PARTITIONS)
  await all.ask(q.adder.schedule('tick', { everyMs: TICK_MS }, { value: Buffer.from('tick') }))
  const expected = new Map<string, Expected>()
  let isOver = false
  const addJobs = async (own: SimQueue) => {
    for (; !isOver; await own.client.pause(random.below(150))) {
      const [id, delay] = [`job-${expected.size}`, random.below(3) * random.below(DELAY_MS_MAX / 2)]
      const job: Expected = { fate: 'unknown', dueMs: own.client.clock.nowMs() + delay }
      expected.set(id, job)
      try {
        await own.add('job', { id, delay, key: `${random.below(9)}` })
        if (random.below(5) === 0) await own.add('again', { id, key: `${random.below(9)}` })
        if (random.below(5) > 0) job.fate = 'queued'
        else {
          assert.equal(await own.adder.cancel(id), 'removed')
          // A job that was due stays in the log.
          if (own.client.clock.nowMs() + SKEW_MS < job.dueMs) job.fate = 'cancelled'
        }
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error
      }
    }
  }
  const adding = [q, new SimQueue(all, 'jobs')].map(addJobs)
  for (let i = 0; i < FAULTS; i++) await injectFault(all, random)
  isOver = true
  await all.ask(Promise.all(adding))
  await all.cluster.sim.runFor(DELAY_MS_MAX + 10_000)
  await all.ask(q.adder.unschedule('tick'))
  assert.equal((await q.counts()).delayed, 0)
  const jobs = await all.ask(readJobs(q))
  const byId = new Map(jobs.map((job) => [job.id, job]))
  assert.equal(byId.size, jobs.length, 'a job or a tick was queued twice')
  for (const [id, { fate, dueMs }] of expected) {
    if (fate !== 'unknown') assert.equal(byId.has(id), fate === 'queued', `${id} is not ${fate}`)
    assert.ok((byId.get(id)?.timestampMs ?? dueMs) > dueMs - SKEW_MS, `${id} was queued early`)
  }
  const ticks = jobs.flatMap(({ id }) => (id.startsWith('tick@') ? Number(id.slice(5)) : []))
  assert.equal(ticks.at(-1)! - ticks[0]!, (ticks.length - 1) * TICK_MS, 'a tick was skipped')
  assert.ok(ticks.length > 30 && jobs.length - ticks.length > 30, `only ${jobs.length} jobs`)
}

describe('chaos-tests/sim: queue timers under faults', () => {
  for (const seed of seeds(12, 1)) {
    it(`queues each job and tick once with seed ${seed}`, () => {
      const options = { nodes: 3, settings: { 'min.insync.replicas': '2' } }
      return playQueues(`timers ${seed}`, (all) => play(all, new SimRandom(seed)), options)
    }).timeout(120_000)
  }
})
