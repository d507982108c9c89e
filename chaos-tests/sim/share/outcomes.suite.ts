/** The outcomes of jobs that end in unusual ways, and cancellations that must outlast a leader. */
import assert from 'node:assert/strict'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { keyIdOf } from '../../../base/wire/queue/key-id.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { StepLog } from '../../../kafka/coordinator/share/queue/step-log.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import { recordOf } from '../../../libraries/queue/options.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure } from './member.ts'
import { failOver, playQueues, SimQueue } from './sim-queue.ts'

const HOUR_MS = 3_600_000
const NEVER = new Promise<never>(() => {})

function scenario(title: string, play: (all: Operated) => Promise<void>, nodes = 1): void {
  it(title, () => playQueues(title, play, { nodes })).timeout(240_000)
}

async function open(all: Operated, keepMs = HOUR_MS): Promise<SimQueue> {
  return Object.assign(await SimQueue.open(all), { keepMs })
}

function leaderOf(all: Operated) {
  const { leader } = all.image!.topics.get('jobs')!.partitions[0]!
  return all.node(leader).running!
}

const cancellationsOf = (all: Operated) =>
  leaderOf(all).coordinators.shares.queues.all()[0]!.jobs.endings.cancellations

describe('chaos-tests/sim: the outcomes of jobs', () => {
  scenario('fails a job that crashes its workers', async (all) => {
    const q = await open(all)
    await all.ask(q.add('poison', { id: 'a' }))
    let [outcome, starts] = ['', 0]
    void q.outcome('a').then((text) => {
      outcome = text
    })
    while (outcome === '') {
      const before = starts
      const { cluster } = await q.work({ attempts: 2, backoff: 0 }, () => ++starts && NEVER)
      while (starts === before && outcome === '') await all.cluster.sim.runFor(100)
      await all.ask(cluster.close())
      assert.ok(starts < 5, `${starts} starts`)
    }
    assert.match(outcome, /^failed: no worker has reported/)
    assert.equal((await q.counts()).failed, 1)
  })

  scenario('gives no result without a codec, and fails a result that is too large', async (all) => {
    const q = await open(all)
    const plain = await new SimQueue(all, 'jobs').work({}, () => {})
    await all.ask(q.add('job', { id: 'a' }))
    assert.equal(await all.ask(q.outcome('a')), 'completed: null')
    await plain.close()
    await q.work({}, () => 'x'.repeat(2_000_000))
    await all.ask(q.add('job', { id: 'b' }))
    assert.match(await all.ask(q.outcome('b')), /^failed: .*max\.message\.bytes/)
  })

  scenario('keeps the first outcome of a job that runs twice', async (all) => {
    const q = await open(all)
    await q.work({ group: 'fast' }, () => 'first')
    const ran: string[] = []
    await q.work({ group: 'slow', delay: '5s' }, (job) => `${ran.push(job)}`)
    await all.ask(q.add('job', { id: 'a' }))
    await all.cluster.sim.runFor(20_000)
    assert.deepEqual([await all.ask(q.outcome('a')), ran], ['completed: first', ['job']])
  })

  scenario('gives a replayed job and a tick their outcomes', async (all) => {
    const q = await open(all)
    const ids: string[] = []
    await q.work({}, (job, { id }) =>
      ids.push(id!) === 1 ? Promise.reject(new Reject('no')) : job,
    )
    await all.ask(q.add('job', { id: 'a' }))
    assert.equal(await all.ask(q.outcome('a')), 'failed: no')
    await all.ask(q.inspect().replay({}))
    assert.equal(await all.ask(q.outcome('a')), 'completed: job')
    await all.ask(
      q.adder.schedule('s', { everyMs: 1000 }, recordOf(Buffer.from('tick'), {}, HOUR_MS)),
    )
    await all.cluster.sim.runFor(3000)
    assert.equal(await all.ask(q.outcome(ids[2]!)), 'completed: tick')
  })

  scenario('returns many large results', async (all) => {
    const q = await open(all)
    await q.work({ concurrency: 10 }, (job) => job.repeat(500_000))
    const ids = [...'abcdefghijklmnopqrstuvwxyz']
    await all.ask(Promise.all(ids.map((id) => q.add(id, { id }))))
    await q.drained()
    const startMs = all.cluster.nowMs
    const outcomes = await all.ask(Promise.all(ids.map((id) => q.outcome(id))))
    assert.deepEqual(
      outcomes.map((one) => one.at(-1)),
      ids,
    )
    assert.ok(all.cluster.nowMs - startMs < 1900, `${all.cluster.nowMs - startMs} ms`)
  })

  const expiry = async (all: Operated) => {
    const q = await open(all, 120_000)
    await configure(all, { 'retention.ms': '1000', 'segment.ms': '1000' }, 'jobs')
    await q.work({}, (job) => job)
    await all.ask(q.add('job', { id: 'a' }))
    const other = new SimQueue(all, 'jobs')
    const pass = async (seconds: number) => {
      for (let i = 0; i < seconds; i += 5)
        await all.ask(other.add('filler').then(() => other.client.pause(5000)))
    }
    const startOffset = () => leaderOf(all).partitions.find('jobs', 0)!.earliestOffset
    await pass(75)
    await failOver(all)
    assert.deepEqual([await all.ask(q.outcome('a')), startOffset()], ['completed: job', 0])
    await pass(50)
    await assert.rejects(all.ask(q.outcome('a')), { code: 'missing' })
    assert.ok(startOffset() > 1)
  }
  scenario('keeps an outcome through retention and a failover, until it expires', expiry, 3)

  scenario('ends a wait when the queue is deleted', async (all) => {
    const q = await open(all)
    await all.ask(q.add('job', { id: 'a' }))
    const failure = q.outcome('a').catch((error) => error.code)
    await all.cluster.sim.runFor(500)
    await all.ask(
      q.client.request(undefined, deleteTopics, {
        topics: [{ name: 'jobs', topicId: ZERO_UUID }],
        timeoutMs: 5000,
      }),
    )
    assert.equal(await all.ask(failure), 'missing')
  })
})

describe('chaos-tests/sim: cancelling jobs', () => {
  scenario('clears a paused queue, and leaves the later jobs of the key', async (all) => {
    const q = await open(all, 0)
    const ran: string[] = []
    await q.work({ concurrency: 10 }, (job) => ran.push(job))
    await all.ask(q.inspect().setPaused(true, {}))
    await all.ask(q.add('single', { id: 'a', key: 'other' }))
    const filler = 'x'.repeat(2000)
    await all.ask(Promise.all(Array.from({ length: 3000 }, () => q.add(filler, { key: 'large' }))))
    await all.ask(q.add('kept', { key: 'other' }))
    assert.equal(await all.ask(q.adder.cancel('a')), 'removed')
    assert.equal((await all.ask(q.adder.cancelKey('large'))).removed, 3000)
    await all.ask(q.add('later', { key: 'large' }))
    assert.equal((await q.counts()).waiting, 2)
    await all.ask(q.inspect().setPaused(false, {}))
    await q.drained()
    assert.deepEqual(ran.sort(), ['kept', 'later'])
  })

  const lateGroup = async (all: Operated) => {
    const q = await open(all, 0)
    await all.ask(q.add('single', { id: 'a' }))
    const filler = 'x'.repeat(2000)
    await all.ask(Promise.all(Array.from({ length: 3000 }, () => q.add(filler, { key: 'large' }))))
    await all.ask(q.add('kept', { key: 'other' }))
    assert.equal(await all.ask(q.adder.cancel('a')), 'removed')
    assert.equal((await all.ask(q.adder.cancelKey('large'))).removed, 3000)
    assert.equal((await q.counts()).waiting, 1)
    await failOver(all)
    const ran: string[] = []
    await q.work({ concurrency: 10 }, (job) => ran.push(job))
    await q.drained()
    assert.deepEqual(ran, ['kept'])
  }
  scenario('applies to the first worker of a queue, also after a failover', lateGroup, 3)

  const newLeader = async (all: Operated) => {
    const q = await open(all, 0)
    const ran: string[] = []
    const gate = Promise.withResolvers<void>()
    const options = { concurrency: 10, ordering: 'key' } as const
    await q.work(options, (job) => (job === 'first' ? gate.promise : ran.push(job)))
    await all.ask(q.add('first', { id: 'first', key: 'k' }))
    // Behind another waiting job, a cancelled one is still part of the group's stored state.
    await all.ask(q.add('second', { key: 'k' }))
    await all.ask(q.add('cancelled', { id: 'a', key: 'k' }))
    await all.ask(q.add('kept', { key: 'k' }))
    assert.equal(await all.ask(q.adder.cancel('a')), 'removed')
    // The scan of the new leader takes as long as that of a long log.
    const { scan } = StepLog.prototype
    StepLog.prototype.scan = function (offset) {
      return q.client.pause(5000).then(() => scan.call(this, offset))
    }
    const moved = failOver(all)
    gate.resolve()
    await moved.finally(() => Object.assign(StepLog.prototype, { scan }))
    assert.deepEqual(ran, ['second', 'kept'])
  }
  scenario('delivers nothing until a new leader knows the cancellations', newLeader, 3)

  scenario(
    'starts the next job of a key only when the cancelled handler has ended',
    async (all) => {
      const q = await open(all, 0)
      const events: string[] = []
      const gate = Promise.withResolvers<void>()
      await q.work({ concurrency: 2, ordering: 'key', attempts: 1 }, async (job, { signal }) => {
        events.push(job)
        signal.addEventListener('abort', () => events.push('aborted'))
        await gate.promise
        if (job === 'a') throw new Error('interrupted')
      })
      for (const id of 'ab') await all.ask(q.add(id, { id, key: 'k' }))
      await all.cluster.sim.runFor(3000)
      assert.equal(await all.ask(q.adder.cancel('a')), 'aborted')
      await all.cluster.sim.runFor(1000)
      assert.deepEqual(events, ['a', 'aborted'])
      gate.resolve()
      await q.drained()
      assert.deepEqual([events.at(-1), (await q.counts()).failed, q.events], ['b', 0, []])
    },
  )

  scenario('runs a job whose cancellation was applied, but never replicated', async (all) => {
    const q = await open(all, 0)
    const ran: string[] = []
    await q.work({}, (job) => ran.push(job))
    await all.ask(q.add('first', { id: 'a' }))
    await q.drained()
    const cancellations = cancellationsOf(all)
    const replication = Promise.withResolvers<boolean>()
    cancellations.unreplicated = replication.promise
    cancellations.keys.set(keyIdOf(Buffer.from('k')), 2)
    await all.ask(q.add('second', { key: 'k' }))
    await all.cluster.sim.runFor(500)
    assert.deepEqual(ran, ['first'])
    leaderOf(all).coordinators.shares.queues.all()[0]!.close()
    replication.resolve(false)
    await q.drained()
    assert.deepEqual(ran, ['first', 'second'])
  })

  scenario('stores the state of its group once for each job with an outcome', async (all) => {
    const q = await open(all)
    await q.work({ concurrency: 10 }, (job) => job)
    const call = async () => all.ask(q.outcome((await all.ask(q.add('job'))).id!))
    const writes = () => leaderOf(all).partitions.find('__share_group_state', 0)!.logEndOffset
    await call()
    const before = writes()
    for (let i = 0; i < 50; i++) await call()
    assert.ok(writes() - before < 75, `${writes() - before} writes`)
  })

  scenario('forgets a cancellation although an older job is unfinished', async (all) => {
    const q = await open(all, 0)
    await q.work({ concurrency: 2 }, () => Promise.reject(new RetryAfter('7d')))
    for (const key of 'abbc') await all.ask(q.add('job', { key, id: `${key}${all.cluster.nowMs}` }))
    await all.ask(q.add('job', { id: 'single' }))
    await all.cluster.sim.runFor(1000)
    assert.equal((await all.ask(q.adder.cancelKey('b'))).removed, 2)
    assert.equal(await all.ask(q.adder.cancel('single')), 'removed')
    assert.equal(cancellationsOf(all).size, 2)
    await all.ask(q.add('job', { key: 'b' }))
    await all.cluster.sim.runFor(5000)
    assert.deepEqual([cancellationsOf(all).size, (await q.counts()).delayed], [0, 3])
  })
})
