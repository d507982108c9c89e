/** The model of a replay: each failed job is either queued once, or still a dead letter. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { ID_HEADER } from '../../../base/wire/messages/1000-queue-jobs.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { Reject } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

interface Failing {
  readonly key: string
  readonly id: string | undefined
}

/** Returns a queue with a dead letter for each job, whose value is its index. */
async function failedQueue(all: Operated, jobs: readonly Failing[], partitions = 1) {
  const q = await SimQueue.open(all, 'jobs', partitions)
  // These are the jobs that `add` leaves if each has failed before the next with its ID is added.
  const records = jobs.map(({ key, id }, at) => ({
    key: Buffer.from(key),
    value: Buffer.from(`${at}`),
    headers: id === undefined ? [] : [{ key: ID_HEADER, value: Buffer.from(id) }],
  }))
  await all.ask(new Producer(q.client).send('jobs', records))
  const runs: number[] = []
  let isFixed = false
  await q.work({ concurrency: 200 }, (job) => {
    if (!isFixed) throw new Reject('no')
    runs.push(Number(job))
  })
  await q.drained()
  isFixed = true
  const expectEachOnce = () => assert.deepEqual(runs.toSorted(), [...jobs.keys()].sort())
  const setPaused = (isPaused: boolean) => all.ask(q.inspect().setPaused(isPaused, {}))
  return { q, runs, expectEachOnce, setPaused }
}

async function playReplays(all: Operated, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const jobs = Array.from({ length: 30 }, () => ({
    key: `${random.below(3)}`,
    id: random.pick([undefined, 'a', 'b', 'c', 'd']),
  }))
  const { q, expectEachOnce, setPaused } = await failedQueue(all, jobs, 1 + (seed % 3))
  let left = jobs.length
  for (let round = 0; left > 0; round++) {
    assert.ok(round < 100, 'the replays make progress')
    await setPaused(true)
    for (let count = 1 + random.below(2); count > 0; count--) {
      const limit = random.pick([undefined, 1 + random.below(6)])
      const key = random.pick([undefined, `${random.below(3)}`])
      const { replayed, idInUse } = await all.ask(q.inspect().replay({ limit, key }))
      left -= replayed
      assert.equal((await q.counts()).failed, left)
      if (key === undefined && replayed !== limit) assert.equal(idInUse, left)
    }
    await setPaused(false)
    await q.drained()
  }
  expectEachOnce()
}

function scenario(name: string, play: (all: Operated) => Promise<void>): void {
  it(name, () => playQueues(name, play)).timeout('2m')
}

describe('chaos-tests/sim: the replay of dead letters with IDs', () => {
  for (const seed of [1, 2, 3, ...seeds(1, 4)]) {
    scenario(`loses and repeats no job, seed ${seed}`, (all) => playReplays(all, seed))
  }

  scenario('repeats no job if more letters stay than its progress can list', async (all) => {
    const jobs = Array.from({ length: 1800 }, (_, at) => ({ key: '', id: `${Math.floor(at / 3)}` }))
    const { q, runs, expectEachOnce, setPaused } = await failedQueue(all, jobs)
    let conflicts = 0
    for (let round = 0; runs.length < jobs.length; round++) {
      assert.ok(round < 10, 'the replays make progress')
      await setPaused(true)
      await all.ask(q.inspect().replay({})).catch((error) => {
        assert.equal(error.code, 'conflict')
        conflicts++
      })
      await setPaused(false)
      await q.drained()
      assert.equal((await q.counts()).failed, jobs.length - runs.length)
    }
    assert.ok(conflicts > 0)
    expectEachOnce()
  })
})
