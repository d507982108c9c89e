/** Tests a queue's stored options, the controls of its schedules, its limits, and its client. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { SimRandom } from '../../base/sim/random.ts'
import { assertCovered, SEED } from '../../base/testing/test-run.ts'
import { createPartitions } from '../../base/wire/messages/37-create-partitions.ts'
import { readQueueSettings } from '../../libraries/client/admin/queue-settings.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { writeConfigs } from '../../libraries/client/admin/setup.ts'
import type { DiagnosticEvents } from '../../libraries/client/client.ts'
import { NotReadyError } from '../../libraries/client/topics/codec.ts'
import { queue, Reject, string, type WorkOptions } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'
import { eventually, fixture, range } from '../client/testing/fixture.ts'
import type { Operated } from '../sim/scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from '../sim/share/sim-queue.ts'

const EVERY_SECOND = { everyMs: 1000 }
const job = (key?: string) => ({ key: key ? Buffer.from(key) : null, value: Buffer.from('tick') })
const runFor = (all: Operated, ms: number) => all.cluster.sim.runFor(ms)
const limit = (all: Operated, q: SimQueue, name: string, bytes: number) =>
  all.ask(writeConfigs(q.client, { topic: name }, { 'max.message.bytes': `${bytes}` }))

/** The setting of each option, and some options with the values that they store. */
const STORED: Record<string, [WorkOptions<string>, string][]> = {
  'share.ordering': [
    [{ ordering: 'key' }, 'key'],
    [{ ordering: 'none' }, 'none'],
  ],
  'share.rate.limit.records': [
    [{ rateLimit: { max: 7, per: '1m' } }, '7'],
    [{ rateLimit: false }, '0'],
  ],
  'share.delivery.delay.ms': [
    [{ delay: 50 }, '50'],
    [{ delay: 0 }, '0'],
  ],
  'share.delivery.count.limit': [
    [{ attempts: 1 }, '1'],
    [{ attempts: 8 }, '8'],
    [{ attempts: 20 }, '20'],
  ],
  'share.retry.backoff.ms': [
    [{ backoff: '7s' }, '7000'],
    [{ backoff: 10 }, '10'],
  ],
  'share.retry.backoff.max.ms': [[{ maxBackoff: '1h' }, '3600000']],
}

describe('odradek/queue: controls', () => {
  it('changes a stored option only for a worker that has it', () =>
    playQueues('options', async (all) => {
      const random = new SimRandom(SEED)
      const queues = [await SimQueue.open(all, 'a'), await SimQueue.open(all, 'b')]
      const expected = queues.map(() => new Map<string, string>())
      for (let round = 0; round < 30; round++) {
        const at = round < 8 ? 0 : random.below(2)
        const q = queues[at]!
        const options = { group: 'workers' }
        for (const [name, choices] of Object.entries(STORED)) {
          if (random.below(3) > 0) continue
          const [option, value] = random.pick(choices)
          Object.assign(options, option)
          expected[at]!.set(name, value)
        }
        const worker = await q.work(options, () => {})
        await runFor(all, 1000)
        await worker.close()
        for (const [index, { name, client }] of queues.entries()) {
          const source = { queue: name, group: 'workers' }
          const found = await all.ask(readQueueSettings(remoteRequests(client), source))
          for (const [setting, value] of expected[index]!)
            assert.equal(found.get(setting), value, `${setting} of ${name} in round ${round}`)
        }
      }
      for (const event of ['queue.option_kept', 'queue.option_changed'])
        assert.ok(queues[0]!.events.includes(event))
    }))

  it('reports each change of the dead-letter topic, and rejects one that is not a name', () =>
    playQueues('dead letters', async (all) => {
      const q = await SimQueue.open(all)
      for (const [deadLetter, event] of [
        ['dlq.own', undefined],
        ['dlq.own', undefined],
        [undefined, 'queue.option_kept'],
        ['dlq.other', 'queue.option_changed'],
        [false, 'queue.option_changed'],
        [false, undefined],
        [undefined, 'queue.option_changed'],
        [undefined, undefined],
      ] as const) {
        await (await q.work(deadLetter === undefined ? {} : { deadLetter }, () => {})).close()
        assert.deepEqual(q.events.splice(0), event ? [event] : [], `${deadLetter}`)
      }
      for (const options of [{ deadLetter: null }, { deadLetter: true }, { group: null }])
        await assert.rejects(
          q.work(options as never, () => {}),
          { code: 'invalid' },
        )
    }))

  it('skips ticks while a job with their ID is unfinished, also after a restart', () =>
    playQueues('tick IDs', async (all) => {
      const q = await SimQueue.open(all, 'jobs', 3)
      await all.ask(q.adder.schedule('report', EVERY_SECOND, job(), 'one'))
      await all.ask(q.adder.schedule('other', EVERY_SECOND, job(), 'one'))
      await runFor(all, 20_000)
      all.kill(1)
      await all.start(1)
      await runFor(all, 20_000)
      assert.equal((await all.ask(q.add('job', { id: 'one' }))).isDuplicate, true)
      assert.equal((await q.counts()).waiting, 1)
      const ids: unknown[] = []
      await q.work({ concurrency: 9 }, (_, { id }) => ids.push(id))
      await runFor(all, 10_500)
      assert.ok(ids.length >= 9 && ids.length <= 23, `${ids.length} jobs`)
      assert.deepEqual(new Set(ids), new Set(['one']))
    }))

  it('keeps all jobs with the ID of a schedule in its partition', () =>
    playQueues('tick conflicts', async (all) => {
      const q = await SimQueue.open(all, 'jobs', 4)
      const random = new SimRandom(SEED)
      const settled = (call: Promise<unknown>) =>
        all.ask(
          call.then(
            () => 'done',
            ({ code }) => code,
          ),
        )
      const outcomes = new Set<unknown>()
      for (let round = 0; round < 12; round++) {
        for (let step = 0; step < 5; step++) {
          const [id, key] = [`id-${round}`, random.pick([undefined, 'a', 'b', 'c'])]
          const name = `${round}-${random.below(2)}`
          const isJob = random.below(4) === 0
          const outcome = await settled(
            isJob
              ? q.add('job', { id, ...(key && { key }) })
              : q.adder.schedule(name, EVERY_SECOND, job(key), id),
          )
          outcomes.add(outcome)
          await runFor(all, random.pick([0, 1500]))
        }
        await runFor(all, 1500)
        assert.equal((await q.counts()).waiting, round + 1)
      }
      assertCovered(outcomes.delete('conflict'), 'a key conflicts')
      assert.deepEqual(outcomes, new Set(['done']))
    }))

  it('rejects a new key for one of two schedules with an ID, until the other is removed', () =>
    playQueues('shared ID', async (all) => {
      const q = await SimQueue.open(all, 'jobs', 4)
      const declare = (name: string, key: string) =>
        all.ask(q.adder.schedule(name, { everyMs: 3_600_000 }, job(key), 'one'))
      for (const name of ['first', 'second', 'first']) await declare(name, 'a')
      await assert.rejects(declare('first', 'c'), { code: 'conflict', message: /unschedule/ })
      await all.ask(q.adder.unschedule('second'))
      for (const name of ['first', 'second']) await declare(name, 'c')
      assert.equal((await all.ask(q.inspect().schedules())).length, 2)
    }))

  it('keeps schedules with one ID together in a race, and when partitions are added', () =>
    playQueues('shared ID races', async (all) => {
      const queues = [await SimQueue.open(all, 'jobs', 4), await SimQueue.open(all)]
      const random = new SimRandom(SEED)
      const declare = (name: string, id: string, key?: string) =>
        random.pick(queues).adder.schedule(`${name} ${id}`, { everyMs: 60_000 }, job(key), id)
      const ids = range(0, 8).map(String)
      for (const id of ids) {
        const calls = [declare('x', `keyed ${id}`, 'a'), declare('y', `keyed ${id}`, 'c')]
        const results = await all.ask(Promise.allSettled(calls))
        assert.deepEqual(results.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
      }
      const declareAll = () =>
        all.ask(Promise.all(ids.flatMap((id) => [declare('x', id), declare('y', id)])))
      await declareAll()
      const topics = [{ name: 'jobs', count: 7, assignments: null }]
      const body = { topics, timeoutMs: 5000, validateOnly: false }
      await all.ask(queues[0]!.client.request(1, createPartitions, body))
      await runFor(all, 2000)
      await declareAll()
      await runFor(all, 130_000)
      assert.equal((await queues[0]!.counts()).waiting, 2 * ids.length)
    }))

  it('completes a job once through a restart of the only broker, unless it uses its signal', () =>
    playQueues('restart', async (all) => {
      const q = await SimQueue.open(all)
      await all.ask(Promise.all([q.add('plain'), q.add('signal')]))
      const runs: string[] = []
      await q.work({ concurrency: 2, timeout: '1h' }, async (name, context) => {
        runs.push(`${name} ${context.attempt}`)
        await q.client.pause(10_000)
        if (name === 'signal') context.signal.throwIfAborted()
      })
      await runFor(all, 2000)
      all.kill(1)
      await runFor(all, 3000)
      await all.start(1)
      await q.drained()
      assert.deepEqual(runs, ['plain 1', 'signal 1', 'signal 1'])
    }))

  it('keeps exactly one schedule if clients give it different keys concurrently', () =>
    playQueues('tick races', async (all) => {
      const queues = [
        await SimQueue.open(all, 'jobs', 4),
        await SimQueue.open(all),
        await SimQueue.open(all),
      ]
      const random = new SimRandom(SEED)
      for (let round = 0; round < 20; round++) {
        const declare = async (q: SimQueue) => {
          await q.client.pause(random.below(4))
          await q.adder.schedule('report', { everyMs: 3_600_000 }, job(random.pick([...'abcdef'])))
        }
        await all.ask(Promise.all(queues.map(declare)))
        assert.equal((await all.ask(queues[0]!.inspect().schedules())).length, 1)
      }
    }))

  it('moves a schedule to the partition of its key', () =>
    playQueues('tick keys', async (all) => {
      const q = await SimQueue.open(all, 'jobs', 4)
      const partitions = new Map<string | null, Set<number>>()
      await q.work({ ordering: 'key' }, (_, { key, partition }) =>
        partitions.set(key, (partitions.get(key) ?? new Set()).add(partition)),
      )
      for (const key of 'abcdef') {
        await all.ask(q.adder.schedule('report', EVERY_SECOND, job(key)))
        await runFor(all, 2500)
        assert.equal((await all.ask(q.inspect().schedules())).length, 1)
        const { partition } = await all.ask(q.add('job', { key }))
        assert.deepEqual(partitions.get(key), new Set([partition]))
      }
    }))

  it('runs, dead-letters and replays every job that it has accepted', () =>
    playQueues('sizes', async (all) => {
      const q = await SimQueue.open(all)
      await limit(all, q, 'jobs', 3000)
      let accepted = 0
      for (const size of range(0, 45).map((at) => 2560 + at * 10)) {
        const text = randomBytes(size).toString('base64').slice(0, size)
        for (const options of [{}, { id: `${size}`.repeat(30), delay: 1000 }])
          accepted += await all.ask(
            q.add(text, options).then(
              () => 1,
              () => 0,
            ),
          )
      }
      assert.ok(accepted > 38 && accepted < 80, `${accepted} jobs`)
      let runs = 0
      await q.work({ concurrency: 9 }, () => {
        if (++runs <= accepted) throw new Reject('failed '.repeat(500))
      })
      await q.drained()
      const failed = await all.ask(q.inspect().deadLetters({}, string))
      assert.equal(failed.filter((one) => one.job !== undefined).length, accepted)
      assert.equal((await all.ask(q.inspect().replay({}))).replayed, accepted)
      await q.drained()
      assert.equal(runs, 2 * accepted)
    }))

  for (const cause of ['crash', 'error']) {
    it(`keeps a job that is too large for its dead letter after a ${cause}`, () =>
      playQueues('large', async (all) => {
        const q = await SimQueue.open(all)
        await (await q.work({ attempts: 1 }, () => {})).close()
        await limit(all, q, 'jobs.dlq', 1000)
        const large = randomBytes(3000).toString('base64')
        await all.ask(q.add(large))
        const handler = () => (cause === 'crash' ? new Promise(() => {}) : Promise.reject('no'))
        for (const machine of ['worker-1', 'worker-2']) {
          await q.work({}, handler, machine)
          await runFor(all, 3000)
          all.cluster.sim.links.cut(machine, 'n1')
          await runFor(all, 50_000)
        }
        await all.says(1, /share.dead_letter_failed.*max.message.bytes/)
        await limit(all, q, 'jobs.dlq', 9000)
        await q.work({}, () => {})
        await q.drained()
        const failed = await all.ask(q.inspect().deadLetters({}, string))
        assert.deepEqual(
          failed.map((one) => one.job),
          [large],
        )
      }))
  }

  it('lists a failed job whose schema must be loaded first, or fails', () =>
    playQueues('schemas', async (all) => {
      const q = await SimQueue.open(all)
      await all.ask(q.add('job'))
      await q.work({}, () => Promise.reject(new Reject('no')))
      await q.drained()
      const list = (...loads: (string | undefined)[]) => {
        const decode = (bytes: Buffer) => {
          if (loads.length === 0) return String(bytes)
          throw new NotReadyError('loading', Promise.resolve(loads.shift()))
        }
        return all.ask(q.inspect().deadLetters({}, { ...string, decode }))
      }
      assert.equal((await list(undefined))[0]!.job, 'job')
      await assert.rejects(list('the registry is down'), /the registry is down/)
    }))

  it("uses its client's compression, delivery timeout and connections", async () => {
    await using cluster = await startCluster({ nodes: 1 })
    await using f = await fixture(cluster.bootstrap, 1, {
      compression: 'gzip',
      deliveryTimeout: 10_000,
    })
    let sentBytes = 0
    const onBatch = (batch: unknown) => {
      sentBytes += (batch as DiagnosticEvents['odradek:produce']).sizeBytes
    }
    let sockets = 0
    const onSocket = () => sockets++
    subscribe('odradek:produce', onBatch)
    subscribe('net.client.socket', onSocket)
    const queues = range(0, 10).map((at) => queue(`jobs-${at}`, string, f.client))
    let runs = 0
    await Promise.all(queues.map((one) => one.add('x'.repeat(10_000))))
    const workers = await Promise.all(queues.map((one) => one.work({}, () => runs++)))
    await eventually('all have run', () => runs === queues.length)
    unsubscribe('odradek:produce', onBatch)
    unsubscribe('net.client.socket', onSocket)
    assert.ok(sentBytes < 5000, `${sentBytes} bytes`)
    assert.ok(sockets >= queues.length && sockets <= queues.length + 4, `${sockets} sockets`)
    await Promise.all([queues[0]!.close(), ...workers.map((one) => one.close())])
    await f.fill(0, 1)
    await cluster.nodes[0]!.kill()
    const startMs = performance.now()
    await Promise.all(
      [{}, { delay: 1 }].map((options) => assert.rejects(queues[1]!.add('', options))),
    )
    assert.ok(performance.now() - startMs < 30_000)
  })
})
