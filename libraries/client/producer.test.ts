/** Tests the producer against simulated nodes that change leaders, die, hang and lose responses. */
import assert from 'node:assert/strict'
import { QuotaTable, quotaKey } from '../../base/security/quotas.ts'
import { decodeBatches } from '../../base/wire/batch/records.ts'
import type { Cluster } from './cluster.ts'
import { KafkaError } from './errors.ts'
import { type Delivered, Producer, type ProducerOptions } from './producer.ts'
import { FakeCluster } from './testing/brokers/fake-cluster.ts'

const QUICK_FAILOVER_MS = 100

describe('libraries/client/producer', () => {
  let fake: FakeCluster
  let cluster: Cluster
  let producer: Producer

  beforeEach(async () => {
    fake = await FakeCluster.start({ orders: 3 })
    open()
  })

  afterEach(() => fake.world.complete(cluster.close()))

  const open = (options: ProducerOptions = {}) => {
    cluster = fake.client()
    producer = new Producer(cluster, options)
  }
  const send = (value: string, partition?: number) =>
    producer.send('orders', [
      { value: Buffer.from(value), ...(partition !== undefined && { partition }) },
    ])
  const sent = (value: string, partition?: number, limitMs = 5000) =>
    fake.world.complete(send(value, partition), limitMs)
  const valuesOf = (partition: number) => {
    const bytes = Buffer.concat(fake.partition('orders', partition).log.batches)
    return decodeBatches(bytes).map(({ value }) => value?.toString())
  }
  const nowMs = () => cluster.clock.monotonicMs()
  /** Returns how long a send takes. */
  const gapMs = async (value: string, limitMs: number, partition = 0) => {
    const startMs = nowMs()
    await sent(value, partition, limitMs)
    return nowMs() - startMs
  }

  it('does not partition with metadata that has grown old while it was idle', async () => {
    const { partitions } = fake.topics.get('orders')!
    const added = partitions.splice(1)
    await sent('a')
    partitions.push(...added)
    await fake.world.scheduler.runFor(10_000)
    const records = [...'abcdefgh'].map((key) => ({ key: Buffer.from(key), value: null }))
    const delivered = await fake.world.complete(producer.send('orders', records), 5000)
    assert.ok(delivered.some(({ partition }) => partition > 0))
  })

  it('rejects a call at the limit of its buffer, and accepts calls again below it', async () => {
    open({ bufferBytesMax: 200 })
    const outcomes = await fake.world.complete(
      Promise.allSettled([...'abc'].map((v) => send(v, 0))),
    )
    assert.equal((outcomes[2] as PromiseRejectedResult).reason.code, 'overloaded')
    await sent('d', 0)
    assert.deepEqual(valuesOf(0), ['a', 'b', 'd'])
  })

  it('follows the leader hint in a response, without requesting metadata', async () => {
    await sent('a', 0)
    const asked = fake.metadataAsked.get(1)
    fake.partition('orders', 0).moveTo(2)
    assert.ok((await gapMs('b', 1000)) < 20)
    assert.deepEqual(valuesOf(0), ['a', 'b'])
    assert.equal(fake.metadataAsked.get(1), asked)
  })

  it('sends nothing while it is throttled, and keeps its connection', async () => {
    const { quotas, probe } = fake.servers.get(1)!
    const limits = new Map([['producer_byte_rate', 10_000]])
    quotas.set(new QuotaTable([[quotaKey({ 'client-id': null }), limits]]))
    // The burst covers ten seconds of quota, leaving thirty seconds of throttling.
    await sent('x'.repeat(400_000), 0)
    const gap = await gapMs('b', 60_000)
    assert.ok(gap > 29_000 && gap < 31_000, `${gap} ms`)
    assert.deepEqual(valuesOf(0)[1], 'b')
    assert.equal(valuesOf(0).length, 2)
    const closed = [...probe.closedConnections.values()].flatMap((reasons) => [...reasons])
    assert.deepEqual(closed, [])
  })

  it('continues with the next leader when one is killed', async () => {
    await sent('a', 0)
    fake.kill(1)
    fake.after(QUICK_FAILOVER_MS, () => fake.partition('orders', 0).moveTo(3))
    const gap = await gapMs('b', 2000)
    assert.ok(gap >= QUICK_FAILOVER_MS && gap < QUICK_FAILOVER_MS + 50, `${gap} ms`)
    assert.deepEqual(valuesOf(0), ['a', 'b'])
  })

  it('switches to the next leader when one stops responding', async () => {
    await sent('a', 0)
    fake.freeze(1)
    fake.after(500, () => fake.partition('orders', 0).moveTo(3))
    const gap = await gapMs('b', 5000)
    assert.ok(gap >= 500 && gap < 1600, `${gap} ms`)
    assert.deepEqual(valuesOf(0), ['a', 'b'])
  })

  it('does not wait for a connection to a former leader', async () => {
    await sent('a', 0)
    fake.cutFromClients(2)
    fake.partition('orders', 1).moveTo(3)
    const gap = await gapMs('b', 5000, 1)
    assert.ok(gap < 500, `${gap} ms`)
    assert.deepEqual(valuesOf(1), ['b'])
  })

  it('writes a batch only once when its response is lost', async () => {
    await sent('a', 0)
    fake.partition('orders', 0).losesAnswer = true
    fake.after(100, () => fake.partition('orders', 0).moveTo(2))
    const [delivered] = (await sent('b', 0)) as [Delivered]
    assert.deepEqual(delivered, { partition: 0, offset: 1 })
    assert.equal((await sent('c', 0))[0]!.offset, 2)
    assert.deepEqual(valuesOf(0), ['a', 'b', 'c'])
  })

  it('keeps concurrent sends in order across failures', async () => {
    const values = Array.from({ length: 30 }, (_, i) => `v${i}`)
    const all = Promise.all(values.map((value) => send(value, 0)))
    await fake.world.runFor(4)
    for (const [delayMs, leaderId] of [
      [1, 2],
      [3, 1],
      [6, 3],
    ] as const) {
      fake.after(delayMs, () => fake.partition('orders', 0).moveTo(leaderId))
    }
    fake.after(8, () => fake.kill(3))
    fake.after(60, () => fake.partition('orders', 0).moveTo(2))
    const offsets = (await fake.world.complete(all, 10_000)).map(([one]) => one!.offset)
    assert.deepEqual(
      offsets,
      values.map((_, i) => i),
    )
    assert.deepEqual(valuesOf(0), values)
  })

  it('does not wait for a partition that it does not write to', async () => {
    fake.partition('orders', 1).moveTo(-1)
    await sent('a', 0, 100)
    // Records without a key avoid the leaderless partition.
    for (let i = 0; i < 6; i++) assert.notEqual((await sent('x', undefined, 100))[0]!.partition, 1)
    const waiting = send('b', 1)
    fake.after(300, () => fake.partition('orders', 1).moveTo(2))
    assert.equal((await fake.world.complete(waiting, 1000))[0]!.partition, 1)
  })

  it('keeps retrying while no node is reachable, if one was before', async () => {
    await sent('a', 0)
    for (const nodeId of fake.nodeIds) fake.kill(nodeId)
    const waiting = send('b', 0)
    await fake.world.runFor(3000)
    await fake.boot(1)
    assert.equal((await fake.world.complete(waiting, 3000))[0]!.offset, 1)
  })

  it('fails at its delivery timeout, and continues with a new producer ID', async () => {
    await cluster.close()
    open({ deliveryTimeoutMs: 2000 })
    await sent('a', 0)
    fake.partition('orders', 0).moveTo(-1)
    const startMs = nowMs()
    const results = Promise.allSettled([send('b', 0), send('c', 0)])
    const [first, second] = await fake.world.complete(results, 5000)
    // Both timeouts run from the call, so the second does not wait for the first.
    assert.ok(nowMs() - startMs < 2200)
    for (const result of [first, second]) {
      assert.ok(result.status === 'rejected' && result.reason instanceof KafkaError)
      assert.equal(result.reason.code, 5)
    }
    fake.partition('orders', 0).moveTo(2)
    assert.equal((await sent('d', 0))[0]!.offset, 1)
    const [before, after] = [...fake.partition('orders', 0).written.keys()]
    assert.equal(before, '1000/0')
    assert.ok(after?.endsWith('/0') && after !== before, after)
  })

  it('continues with a new producer ID when the next leader has lost its sequence', async () => {
    await sent('a', 0)
    fake.partition('orders', 0).forgotten.add(1000n)
    fake.partition('orders', 0).moveTo(2)
    await fake.world.complete(Promise.all([send('b', 0), send('c', 0)]), 1000)
    assert.deepEqual(valuesOf(0), ['a', 'b', 'c'])
  })

  it('fails immediately on a non-retriable error', async () => {
    await assert.rejects(
      fake.world.complete(send('a', 3), 1000),
      (error: unknown) => error instanceof KafkaError && error.code === 3,
    )
    const large = producer.send('orders', [{ value: Buffer.alloc(2 * 1024 * 1024), partition: 0 }])
    await assert.rejects(
      fake.world.complete(large, 1000),
      (error: unknown) => error instanceof KafkaError && error.code === 10,
    )
    assert.equal((await sent('b', 0))[0]!.offset, 0)
  })
})
