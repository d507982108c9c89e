/** Checks that no result is lost when a commit is incomplete or an input is held up. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../base/testing/until.ts'
import { createTopic, writeConfigs } from '../../libraries/client/admin/setup.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'

const input = topic('in', { key: string, value: json<number>() })
const out = topic('out', { key: string, value: json<number>() })
const record = (timestampMs: number, partition = 0, value = 1) => {
  return { key: Buffer.from('k'), value: Buffer.from(`${value}`), timestampMs, partition }
}

const WAIT = { timeoutMs: 60_000 }
const SHORT = { timeoutMs: 20_000 }

const counting = (options: { quiet?: '500ms'; idle?: '500ms' }) =>
  app('counting', (t) => {
    const all = t.stream(input, options).keyBy('all', () => 'all', string)
    const counts = all.window(tumbling(10, { grace: 0 })).count('counts')
    counts.final().to(out, () => 'count')
  })

describe('an interrupted application', () => {
  let nodes: Awaited<ReturnType<typeof startCluster>>
  let client: Client
  let producer: Producer

  beforeEach(async () => {
    nodes = await startCluster({ nodes: 1, settings: { 'auto.create.topics.enable': false } })
    client = new Client(nodes.brokers)
    producer = new Producer(client.cluster)
  })
  afterEach(async () => {
    await client.close()
    await nodes.stop()
  })

  async function makeTopic(name: string, partitions: number): Promise<void> {
    await createTopic(client.cluster, name, partitions, { 'retention.ms': '-1' })
    await client.cluster.leaders(name)
  }

  function limit(name: string, bytes: number): Promise<void> {
    const configs = { 'max.message.bytes': String(bytes) }
    return writeConfigs(client.cluster, { topic: name }, configs)
  }

  async function openTransaction(name: string, partition: number, transactionalId = 'other') {
    const other = new TransactionalProducer(client.cluster, {
      transactionalId,
      transactionTimeoutMs: 60_000,
    })
    await other.open()
    other.begin()
    await other.write(name, [record(1, partition)])
    return other
  }

  function atLeastOnce() {
    return { brokers: nodes.bootstrap, guarantee: 'at-least-once', log() {} } as const
  }

  it('keeps its windows open after a commit that was written only in part', async () => {
    await makeTopic('in', 2)
    await makeTopic('out', 1)
    const padded = app('padded', (t) => {
      const all = t.stream(input, { quiet: '1h' }).keyBy('all', () => 'all', string)
      const texts = all.window(tumbling(10, { grace: 0 })).aggregate('texts', {
        init: () => '',
        add: (_, length) => 'x'.repeat(length),
      })
      texts
        .final()
        .map(() => 1)
        .to(out, () => 'text')
    })
    await using first = await padded.start(atLeastOnce())
    // The changes take two batches, and the second one, which has the store's clock, is rejected.
    await limit('padded-texts-changelog', 300_000)
    const large = [record(100, 0, 200_000), record(200, 0, 400_000)]
    await producer.send('in', [record(1), ...large])
    await assert.rejects(first.finished)
    await limit('padded-texts-changelog', 1_000_000)
    await producer.send('in', [record(50, 1)])
    await using _ = await padded.start(atLeastOnce())
    await until('the window closes', async () => (await client.readAll('out')).length > 0, WAIT)
  })

  it('reports a commit that waits for a missing output topic', async () => {
    await makeTopic('in', 1)
    await producer.send('in', [record(1)])
    const lines: string[] = []
    await using _ = await app('copy', (t) => t.stream(input).to(out)).start({
      brokers: nodes.bootstrap,
      log: (line, { event }) => void (event === 'streams.commit_slow' && lines.push(line)),
    })
    await until('it is logged', () => lines.length > 0, WAIT)
    assert.match(lines[0]!, /topic out does not exist/)
    await makeTopic('out', 1)
    assert.deepEqual(await client.read('out', 1), [['k', 1]])
  })

  for (const rejecting of ['out', 'rollup-sums-changelog']) {
    it(`emits a final result at least once after ${rejecting} has rejected it`, async () => {
      const rollup = app('rollup', (t) => {
        const counts = t.stream(input).window(tumbling(10, { grace: 0 }))
        const finals = counts.count('counts').final()
        const sums = finals.reduce('sums', (a, b) => a + b)
        sums.updates().to(out, (_, { key }) => key)
        return { sums }
      })
      for (const name of ['in', 'out']) await makeTopic(name, 1)
      await using first = await rollup.start(atLeastOnce())
      await limit(rejecting, 1)
      await producer.send('in', [record(1), record(2), record(10)])
      await assert.rejects(first.finished)
      await limit(rejecting, 1_000_000)
      await using second = await rollup.start(atLeastOnce())
      const sum = async () => ((await client.readAll('out')).at(-1)?.[1] ?? 0) as number
      await until('the result is written', async () => (await sum()) >= 2, WAIT)
      const stored = () => second.stores.sums.get({ key: 'k', startMs: 0, endMs: 10 })
      await until('the result is stored', async () => (await stored()) !== undefined, WAIT)
    })
  }

  for (const rejecting of ['once-first-timers-changelog', 'once-first-changelog']) {
    it(`fires a timer that is set with the state after ${rejecting} has rejected it`, async () => {
      const once = app('once', (t) => {
        t.each(
          'first',
          input,
          { state: json<number>(), onTimer: ({ key, send }) => send(out, key, 1) },
          (value, { state, timer }) => {
            if (state.get() !== undefined) return
            state.set(value)
            timer.in(10)
          },
        )
      })
      for (const name of ['in', 'out']) await makeTopic(name, 1)
      await using first = await once.start(atLeastOnce())
      await limit(rejecting, 1)
      await producer.send('in', [record(1)])
      await assert.rejects(first.finished)
      await limit(rejecting, 1_000_000)
      await producer.send('in', [record(20)])
      await using _ = await once.start(atLeastOnce())
      await until('the timer fires', async () => (await client.readAll('out')).length > 0, SHORT)
    })
  }

  it('does not restore a row that follows a lookup whose result was rejected', async () => {
    for (const name of ['in', 'rows', 'out']) await makeTopic(name, 1)
    const priced = app('priced', (t) => {
      const rows = t.table('rows', { ...input, name: 'rows' })
      t.stream(input)
        .leftLookup(rows, (_, row) => row ?? 0)
        .to(out)
    })
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-'))
    const state = scratch.path
    await producer.send('rows', [{ ...record(1), key: Buffer.from('other') }])
    await producer.send('in', [record(2)])
    await using first = await priced.start({ ...atLeastOnce(), state })
    await client.read('out', 1)
    await first.close()
    await producer.send('in', [record(3), record(5)])
    await producer.send('rows', [record(4, 0, 7)])
    await limit('out', 1)
    await assert.rejects(async () => (await priced.start({ ...atLeastOnce(), state })).finished)
    await limit('out', 1_000_000)
    await using _ = await priced.start({ ...atLeastOnce(), state: join(state, 'empty') })
    assert.deepEqual((await client.read('out', 2))[1], ['k', 0])
  })

  for (const shape of ['after keyBy', 'of two topics']) {
    it(`keeps the order ${shape} for the records behind an open transaction`, async () => {
      const isOne = shape === 'after keyBy'
      const second = { ...input, name: 'second' }
      for (const name of ['in', 'second', 'out']) await makeTopic(name, isOne ? 2 : 1)
      const [held, partition] = isOne ? ['in', 1] : ['second', 0]
      const other = await openTransaction(held, partition)
      await producer.send('in', [record(1, 0, 1), record(3, 0, 3)])
      await producer.send(held, [record(2, partition, 2)])
      const listing = app('listing', (t) => {
        const first = t.stream(input)
        const all = isOne ? first.keyBy('all', () => 'k', string) : first.merge(t.stream(second))
        all.each('list', { state: json<number>() }, (value, { key, send }) => send(out, key, value))
      })
      await using _ = await listing.start({ brokers: nodes.bootstrap, log() {} })
      await sleep(3000) // The transaction stays open while the application reads.
      await other.abort()
      const values = (await client.read('out', 3)).map(([, value]) => value)
      assert.deepEqual(values, [1, 2, 3])
    })
  }

  for (const option of ['quiet', 'idle']) {
    it(`advances time after ${option} although some transaction is always open`, async () => {
      await makeTopic('in', 2)
      await makeTopic('out', 1)
      let open = await openTransaction('in', 1)
      await producer.send('in', [record(1), record(20)])
      const options = { brokers: nodes.bootstrap, log() {} }
      await using _ = await counting({ [option]: '500ms' }).start(options)
      let count = 0
      const hasResult = async () => {
        const before = open
        open = await openTransaction('in', 1, `other-${count++}`)
        await before.abort()
        await sleep(200) // This sets the length of a transaction.
        return (await client.readAll('out')).length > 0
      }
      await until('the window closes', hasResult, SHORT)
    })

    it(`waits beyond ${option} for the records behind an open transaction`, async () => {
      await makeTopic('in', 2)
      await makeTopic('out', 1)
      const other = await openTransaction('in', 1)
      await producer.send('in', [record(1), record(2, 1), record(20), record(20, 1)])
      const options = { brokers: nodes.bootstrap, log() {} }
      await using _ = await counting({ [option]: '500ms' }).start(options)
      await sleep(4000) // The transaction stays open beyond the option.
      await other.abort()
      assert.deepEqual((await client.read('out', 1))[0], ['count', 2])
    })
  }
})
