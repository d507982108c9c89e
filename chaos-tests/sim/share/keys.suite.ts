/**
 * Workers run the jobs of skewed keys while nodes fail. One key has a large backlog of slow jobs,
 * and the jobs of another always fail. The history must keep every guarantee about keys.
 */

import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import type { JobContext, WorkOptions } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'
import { injectFault } from './simulation.ts'

const FAULTS = 4
const BACKLOG = 1500
const SLOW_MS = 200
const RATE = { max: 20, per: 1000, perKey: true }
/** A job starts a little after the broker has delivered it, by the clock of another machine. */
const RATE_SLACK_MS = 300
const FAIR_WAIT_MS = 1500

interface Run {
  readonly job: string
  readonly key: string
  readonly offset: number
  readonly startMs: number
  endMs: number
}

async function play(all: Operated, random: SimRandom): Promise<void> {
  const { cluster } = all
  const q = await SimQueue.open(all, 'jobs', 1 + random.below(2))
  const limit = random.below(4)
  const isRated = random.below(3) === 0
  const runs: Run[] = []
  const added: string[] = []
  const completedMs = new Map<string, number>()
  let phase: 'faults' | 'calm' | 'draining' = 'faults'
  let count = 0
  const add = async (key: string) => {
    const job = `${key} ${count++}`
    await q.add(job, { key, ...(random.below(9) === 0 && { id: job }) })
    added.push(job)
    return job
  }
  await all.ask(
    Promise.all(Array.from({ length: BACKLOG }, (_, at) => add(at % 5 ? 'slow' : 'down'))),
  )
  const options: WorkOptions<string> = {
    concurrency: 3,
    concurrencyPerKey: limit || false,
    rateLimit: isRated && RATE,
    attempts: 25,
    backoff: 1000,
    maxBackoff: 8000,
    onCompleted: (job) => void completedMs.set(job, cluster.nowMs),
  }
  const handler = async (job: string, { key, offset }: JobContext) => {
    const run = { job, key: key!, offset, startMs: cluster.nowMs, endMs: Number.POSITIVE_INFINITY }
    runs.push(run)
    await delay(q.client.clock, key === 'slow' && phase !== 'draining' ? SLOW_MS : random.below(9))
    run.endMs = cluster.nowMs
    if (
      phase !== 'draining' &&
      (key === 'down' || (phase === 'faults' && random.below(20) === 0))
    ) {
      throw new Error('failed')
    }
  }
  const workers = [await q.work(options, handler), await q.work(options, handler)]
  const adding = (async () => {
    for (; phase === 'faults'; await q.client.pause(random.below(100))) {
      const key = ['slow', 'down', `k${random.below(1 + random.below(30))}`][
        Math.min(2, random.below(5))
      ]!
      await add(key).catch(() => {})
    }
  })()
  for (let i = 0; i < FAULTS; i++) await injectFault(all, random)
  phase = 'calm'
  await all.ask(adding)
  await cluster.sim.runFor(10_000)

  const late = await all.ask(Promise.all(['x', 'y', 'z'].map(add)))
  await cluster.sim.runFor(FAIR_WAIT_MS)
  assert.deepEqual(
    late.filter((job) => !completedMs.has(job)),
    [],
    'new keys wait behind a backlog',
  )
  const { waiting } = await all.ask(q.inspect().counts({ key: 'slow' }))
  assert.ok(waiting > 0, 'the backlog has ended too early to show fairness')

  phase = 'draining'
  while ((await q.counts()).waiting > 0) {
    const before = runs.length
    await cluster.sim.runFor(10_000)
    assert.ok(runs.length > before, 'the queue stalls')
  }
  await q.drained()
  for (const worker of workers) await worker.close()
  assert.equal((await q.counts()).failed, 0)
  check(runs, added, completedMs, { limit, isRated })
}

function check(
  runs: Run[],
  added: string[],
  completedMs: Map<string, number>,
  limits: { limit: number; isRated: boolean },
): void {
  const ran = new Set(runs.map(({ job }) => job))
  assert.deepEqual(
    added.filter((job) => !ran.has(job)),
    [],
    'jobs were skipped',
  )
  const again = runs.filter(({ job, startMs }) => startMs > (completedMs.get(job) ?? Infinity))
  assert.deepEqual(again, [], 'jobs ran after their completion')
  for (const [key, own] of Map.groupBy(runs, (run) => run.key)) {
    // A job has its place from its first start to its last, also between its attempts.
    const spans = [...Map.groupBy(own, (run) => run.offset)].map(([offset, attempts]) => {
      return { offset, fromMs: attempts[0]!.startMs, toMs: attempts.at(-1)!.startMs }
    })
    for (const { offset, fromMs } of limits.limit > 0 ? spans : []) {
      const earlier = spans.filter((one) => one.offset < offset && one.toMs > fromMs)
      assert.ok(earlier.length < limits.limit, `job ${offset} of ${key} exceeds the limit`)
    }
    for (let at = RATE.max; limits.isRated && at < own.length; at++) {
      const spanMs = own[at]!.startMs - own[at - RATE.max]!.startMs
      assert.ok(spanMs > RATE.per - RATE_SLACK_MS, `${key} exceeds its rate at ${own[at]!.startMs}`)
    }
  }
}

describe('chaos-tests/sim: the keys of a queue under faults', () => {
  for (const seed of seeds(8, 1)) {
    it(`keeps order, limits and fairness with seed ${seed}`, () => {
      const options = { nodes: 3, settings: { 'min.insync.replicas': '2' } }
      return playQueues(`keys ${seed}`, (all) => play(all, new SimRandom(seed)), options)
    }).timeout(240_000)
  }
})
