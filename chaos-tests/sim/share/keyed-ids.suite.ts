/** The model of job IDs: an ID is held exactly while its job is unfinished, on any leader. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { failOver, playQueues, SimQueue } from './sim-queue.ts'

/** The empty string stands for jobs without a key. */
const KEYS = ['', 'a', 'b', 'c']

/** The keys in `down` retry their first job, so their other jobs wait behind a position. */
async function playIds(all: Operated, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const q = await SimQueue.open(all)
  const down = new Set(KEYS.filter((_, at) => at % 2 === seed % 2))
  const [accepted, runs]: [string[], string[]] = [[], []]
  const held = new Set<string>()
  const add = async (key: string, id: string, job: string) => {
    const options = { id, ...(key !== '' && { key }), ...(random.below(3) === 0 && { delay: 50 }) }
    const { isDuplicate } = await all.ask(q.add(`${key}:${job}`, options))
    assert.equal(isDuplicate, held.has(id), `ID ${id} of job ${job}`)
    if (!isDuplicate) accepted.push(`${key}:${job}`)
    if (down.has(key)) held.add(id)
  }
  await q.work({ ordering: 'key', concurrency: 10 }, (job) => {
    if (down.has(job.split(':')[0]!)) throw new RetryAfter('10s')
    runs.push(job)
  })
  for (let round = 0; round < 3; round++) {
    for (const key of KEYS) {
      for (let at = 0; at < 4; at++) {
        if (random.below(4) > 0) await add(key, `${key}-${at}`, `${round} ${at}`)
      }
    }
    await all.cluster.sim.runFor(5000)
    await failOver(all)
    // A finished job is forgotten after 70 s.
    if (random.below(2) === 0) await all.cluster.sim.runFor(80_000)
  }
  down.clear()
  await q.drained()
  assert.deepEqual(runs.sort(), accepted.sort())
}

describe('chaos-tests/sim: the IDs of jobs with keys', () => {
  for (const seed of [1, 2, ...seeds(1, 3)]) {
    it(`are held while their jobs are unfinished, through failovers, seed ${seed}`, () =>
      playQueues(`ids ${seed}`, (all) => playIds(all, seed), { nodes: 3 })).timeout('2m')
  }

  it('are free for a job and a replay after a failover, beside a keyless backlog', () =>
    playQueues(
      'ids beside a backlog',
      async (all) => {
        const q = await SimQueue.open(all)
        const runs: string[] = []
        let isFixed = false
        await all.ask(Promise.all(Array.from({ length: 300 }, () => q.add('slow'))))
        await all.ask(q.add('sync', { key: 'a', id: 'X' }))
        await all.ask(q.add('flaky', { key: 'b', id: 'Y' }))
        await q.work({ concurrency: 2 }, async (job) => {
          if (job === 'slow') return void (await q.client.pause(1000))
          if (job === 'flaky' && !isFixed) throw new Reject('no')
          runs.push(job)
        })
        await all.cluster.sim.runFor(8000)
        isFixed = true
        await failOver(all)
        assert.equal((await all.ask(q.add('sync', { key: 'a', id: 'X' }))).isDuplicate, false)
        assert.equal((await all.ask(q.inspect().replay({ key: 'b' }))).replayed, 1)
        await all.cluster.sim.runFor(10_000)
        assert.deepEqual(runs.sort(), ['flaky', 'sync', 'sync'])
      },
      { nodes: 3 },
    )).timeout('2m')
})
