/** A queue whose unfinished jobs exceed `queue.retention.hold.bytes`. */
import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { NONE, POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { Reject } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure } from './member.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

const GROUP = { group: 'video-workers' }
const LIMITS = {
  'retention.ms': '1000',
  'segment.ms': '1000',
  'queue.retention.hold.bytes': '5000',
}
const BACKLOG = ['a', 'b', 'c', 'd'].map((letter) => letter.repeat(2000))
const NAMES_GROUP = /video-workers.*queue\.retention\.hold\.bytes/

const runFor = (all: Operated, ms: number): Promise<unknown> => all.cluster.sim.runFor(ms)

/** Runs a scenario on a queue whose group has started once, and has no worker now. */
function scenario(name: string, play: (all: Operated, q: SimQueue) => Promise<void>, nodes = 1) {
  const prepare = async (all: Operated): Promise<void> => {
    const q = await SimQueue.open(all)
    await configure(all, LIMITS, 'jobs')
    const worker = await q.work(GROUP, () => {})
    await runFor(all, 2000)
    await worker.close()
    await play(all, q)
  }
  it(name, () => playQueues(name, prepare, { nodes })).timeout('2m')
}

async function fill(all: Operated, q: SimQueue): Promise<void> {
  await all.ask(Promise.all(BACKLOG.map((job) => q.add(job))))
  await runFor(all, 10_000)
}

/** Starts a worker, and returns the jobs that it runs. */
async function work(all: Operated, q: SimQueue): Promise<string[]> {
  const runs: string[] = []
  await q.work(GROUP, (job) => void runs.push(job))
  await runFor(all, 10_000)
  return runs
}

describe('chaos-tests/sim: a queue with too large a backlog', () => {
  scenario('keeps its jobs, and rejects new ones until they have run', async (all, q) => {
    await fill(all, q)
    for (const options of [{}, { key: 'k' }, { id: 'one' }, { delay: '1h' }] as const) {
      await assert.rejects(all.ask(q.add('new', options)), {
        message: NAMES_GROUP,
        code: 'conflict',
      })
    }
    await all.says(1, /queue.retention_hold_exceeded.*video-workers/)
    const runs = await work(all, q)
    await all.ask(q.add('later'))
    await runFor(all, 2000)
    assert.deepEqual(runs, [...BACKLOG, 'later'])
  })

  scenario('acknowledges the retry of a job that it has stored', async (all, q) => {
    const producerId = await all.newProducerId()
    const send = async (baseSequence: number) => {
      const record = {
        key: null,
        value: Buffer.from('job'),
        headers: [],
        timestampMs: q.client.clock.nowMs(),
      }
      const records = encodeBatch([record], { producerId, producerEpoch: 0, baseSequence })
      const topicData = [
        {
          name: 'jobs',
          topicId: all.image!.topics.get('jobs')!.id,
          partitionData: [{ index: 0, records }],
        },
      ]
      const body = { transactionalId: null, acks: -1, timeoutMs: 5000, topicData }
      const { responses } = await all.ask(q.client.request(1, produce, body))
      return responses[0]!.partitionResponses[0]!
    }
    await send(0)
    await all.ask(q.add('named', { id: 'one' }))
    await fill(all, q)
    const [retried, next] = [await send(0), await send(1)]
    assert.deepEqual([retried.errorCode, retried.baseOffset], [NONE, 0])
    assert.equal(next.errorCode, POLICY_VIOLATION)
    assert.match(next.errorMessage!, NAMES_GROUP)
    assert.equal((await all.ask(q.add('named', { id: 'one' }))).isDuplicate, true)
  })

  scenario('queues the delayed jobs that it has accepted, but no ticks', async (all, q) => {
    const tick = { value: Buffer.from('tick') }
    await all.ask(q.add('delayed', { delay: '20s' }))
    await fill(all, q)
    // A worker may declare its schedules as it starts.
    await all.ask(q.adder.schedule('often', { everyMs: 1000 }, tick))
    await runFor(all, 60_000)
    const { waiting, delayed } = await q.counts(GROUP.group)
    assert.deepEqual([waiting, delayed], [BACKLOG.length + 1, 0])
    const runs = await work(all, q)
    await all.until('the schedule continues', () => runs.includes('tick'))
  })

  scenario('keeps the dead letters that a replay cannot add', async (all, q) => {
    await all.ask(Promise.all([q.add('plain'), q.add('named', { id: 'one' })]))
    const failing = await q.work(GROUP, () => Promise.reject(new Reject('no')))
    await runFor(all, 5000)
    await failing.close()
    await fill(all, q)
    await assert.rejects(all.ask(q.inspect(GROUP.group).replay(GROUP)), NAMES_GROUP)
    const runs = await work(all, q)
    await all.ask(q.inspect(GROUP.group).replay(GROUP))
    await runFor(all, 2000)
    assert.deepEqual(runs.slice(BACKLOG.length).sort(), ['named', 'plain'])
  })

  scenario('does not count finished jobs that follow a delayed one', async (all, q) => {
    const runs = await work(all, q)
    await all.ask(q.add('delayed', { delay: '1h' }))
    for (let second = 0; second < 20; second++) {
      await all.ask(q.add('x'.repeat(6000)))
      await runFor(all, 1000)
    }
    assert.equal(runs.length, 20)
  })

  scenario('lets retention delete jobs once the topic is no longer a queue', async (all, q) => {
    await fill(all, q)
    await configure(all, { 'queue.enable': 'false', 'queue.retention.hold.bytes': '0' }, 'jobs')
    await runFor(all, 5000)
    await all.ask(q.add('new'))
    assert.equal((await q.counts(GROUP.group)).waiting, 1)
  })

  const failOver = async (all: Operated, q: SimQueue): Promise<void> => {
    await fill(all, q)
    all.kill(all.partition('jobs')!.leader)
    await runFor(all, 10_000)
    await assert.rejects(all.ask(q.add('new')), NAMES_GROUP)
    assert.deepEqual(await work(all, q), BACKLOG)
  }
  scenario('keeps and rejects jobs under a new leader too', failOver, 3)
})
