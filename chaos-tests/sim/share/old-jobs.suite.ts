/** An old job that is unfinished, or failed, keeps no later ones beyond their retention. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { string } from '../../../libraries/client/topics/codec.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure } from './member.ts'
import { failOver, playQueues, SimQueue } from './sim-queue.ts'

const HOLD_BYTES = 20_000
const LIMITS = {
  'retention.ms': '1000',
  'segment.ms': '1000',
  'queue.retention.hold.bytes': `${HOLD_BYTES}`,
}
const CLUSTER = { nodes: 3, settings: { 'log.cleaner.backoff.ms': '1000' } }
const PADDING = ' '.repeat(1000)

const runFor = (all: Operated, ms: number): Promise<unknown> => all.cluster.sim.runFor(ms)

async function assertSmall(all: Operated, topic: string): Promise<void> {
  await runFor(all, 20_000)
  for (const nodeId of [1, 2, 3]) {
    const bytes = all.node(nodeId).running!.partitions.find(topic, 0)!.log.sizeBytes()
    assert.ok(bytes < HOLD_BYTES, `node ${nodeId} has ${bytes} bytes of ${topic}`)
  }
}

/** Two keys are stuck while many jobs of all kinds finish. Each job must run once, in order. */
async function playStuck(all: Operated, random: SimRandom): Promise<void> {
  const q = await SimQueue.open(all)
  await configure(all, LIMITS, 'jobs')
  const [added, runs]: [string[], string[]] = [[], []]
  let isDown = true
  const options = { concurrency: 10, concurrencyPerKey: 1 }
  await q.work(options, (job, { key }) => {
    if (isDown && key!.startsWith('down')) throw new RetryAfter('5s')
    runs.push(job.trim())
  })
  const add = (key: string, terms = {}) => {
    added.push(`${key} ${added.length}`)
    return q.add(added.at(-1)! + (key.startsWith('down') ? '' : PADDING), { key, ...terms })
  }
  await all.ask(add('down0', { id: 'old' }))
  await all.ask(q.add('cancelled', { key: 'up', id: 'cancelled', delay: '150s' }))
  await all.ask(add('late', { delay: '150s' }))
  for (let second = 0; second < 30; second++) {
    const terms = () => [{}, {}, { id: `${added.length}` }, { delay: 1500 }][random.below(4)]
    const adds = Array.from({ length: 5 }, () => add(`up${random.below(50)}`, terms()))
    if (random.below(3) === 0) adds.push(add(`down${random.below(2)}`))
    await all.ask(Promise.all(adds))
    if (second === 10) await all.ask(q.adder.cancel('cancelled'))
    await runFor(all, 1000)
  }
  await assertSmall(all, 'jobs')
  await failOver(all)
  assert.equal((await all.ask(q.add('again', { id: 'old', key: 'down0' }))).isDuplicate, true)
  isDown = false
  await runFor(all, 120_000)
  assert.deepEqual(runs.toSorted(), added.toSorted())
  const ofKey = (jobs: string[]) => jobs.filter((job) => job.startsWith('down0'))
  assert.deepEqual(ofKey(runs), ofKey(added))
  assert.deepEqual(await q.counts(), { waiting: 0, delayed: 0, running: 0, failed: 0 })
}

describe('chaos-tests/sim: the jobs behind an old one', () => {
  it('neither count towards the hold nor stay on any disk once they are finished', async () => {
    for (const seed of seeds(shortOrLong(1, 10))) {
      const name = `stuck ${seed}`
      await playQueues(name, (all) => playStuck(all, new SimRandom(name)), CLUSTER)
    }
  }).timeout('5m')

  it('cannot fill the disk while a replica is down', () => {
    const play = async (all: Operated): Promise<void> => {
      const q = await SimQueue.open(all)
      await configure(all, LIMITS, 'jobs')
      await q.work({}, (job) => {
        if (job === 'stuck') throw new RetryAfter('1d')
      })
      await all.ask(q.add('stuck', { key: 'stuck' }))
      const { leader, replicas } = all.partition('jobs')!
      const down = replicas.find((nodeId) => nodeId !== leader)!
      all.kill(down)
      const fill = async () => {
        for (let round = 0; round < 40; round++) {
          await all.ask(q.add(PADDING.repeat(4), { key: 'busy' }))
          await runFor(all, 1000)
        }
      }
      await assert.rejects(fill(), /while a replica is out of sync/)
      await all.start(down)
      await assertSmall(all, 'jobs')
      await all.ask(q.add('again', { key: 'busy' }))
    }
    return playQueues('down', play, CLUSTER)
  }).timeout('2m')

  it('neither count nor stay in a dead-letter topic once they are discarded', async () => {
    const play = async (all: Operated): Promise<void> => {
      const q = await SimQueue.open(all)
      await configure(all, LIMITS, 'jobs')
      const runs: string[] = []
      let isFixed = false
      await q.work({}, (job) => {
        if (job === 'stuck') throw new RetryAfter('1d')
        if (!isFixed) throw new Reject('no')
        runs.push(job)
      })
      await configure(all, LIMITS, 'jobs.dlq')
      for (const job of ['stuck', 'old']) await all.ask(q.add(job, { key: job }))
      for (let round = 0; round < 15; round++) {
        await all.ask(q.add(PADDING.repeat(4), { key: 'noisy' }))
        await runFor(all, 2000)
        assert.equal(await all.ask(q.inspect().discard({ key: 'noisy' })), 1)
      }
      for (const topic of ['jobs.dlq', 'jobs']) await assertSmall(all, topic)
      assert.equal((await q.counts()).failed, 1)
      const letters = await all.ask(q.inspect().deadLetters({}, string))
      isFixed = true
      await all.ask(q.inspect().replay({}))
      await runFor(all, 2000)
      assert.deepEqual([letters.map(({ job }) => job), runs], [['old'], ['old']])
    }
    await playQueues('letters', play, CLUSTER)
  }).timeout('2m')
})
