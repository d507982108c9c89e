/** Tests the consumer against simulated nodes that change leaders, die and stop responding. */
import assert from 'node:assert/strict'
import { LEADER_EPOCH_AT, writeInt32 } from '../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import type { Cluster } from './cluster.ts'
import { ClientError, KafkaError } from './errors.ts'
import { Fetcher, type Truncation } from './fetcher.ts'
import { FakeCluster } from './testing/brokers/fake-cluster.ts'

describe('libraries/client/fetcher', () => {
  let fake: FakeCluster
  let cluster: Cluster
  let consumer: Fetcher

  beforeEach(async () => {
    fake = await FakeCluster.start({ orders: 3, others: 1 })
    cluster = fake.client()
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  })

  afterEach(() => cluster.close())

  const write = (partition: number, ...values: string[]) => {
    const { log } = fake.partition('orders', partition)
    for (const value of values) {
      const batch = encodeBatch([{ timestampMs: 1, key: null, value: Buffer.from(value) }])
      writeInt32(batch, LEADER_EPOCH_AT, fake.partition('orders', partition).leaderEpoch)
      log.store(batch)
    }
    log.commit()
  }
  const assign = (...partitions: number[]) =>
    fake.world.complete(
      consumer.assign(partitions.map((partition) => ({ topic: 'orders', partition }))),
      5000,
    )
  const polled = async (limitMs = 5000) => {
    const records = await fake.world.complete(consumer.poll(), limitMs)
    return records.map(({ partition, value }) => `${partition}:${value}`)
  }
  const nowMs = () => cluster.clock.monotonicMs()

  it('takes turns, so that a backlog does not starve the other partitions', async () => {
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100, pollBytes: 1000 })
    for (const partition of [0, 1, 2]) {
      fake.partition('orders', partition).moveTo(1)
      write(partition, ...Array.from({ length: 20 }, () => 'x'.repeat(900)))
    }
    await assign(0, 1, 2)
    const served: string[] = []
    for (let poll = 0; poll < 6; poll++) served.push(...(await polled()).map((one) => one[0]!))
    assert.deepEqual(served, ['0', '1', '2', '0', '1', '2'])
  })

  it('limits a poll by the size of the decompressed records, and loses none', async () => {
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100, pollBytes: 150_000 })
    const { log } = fake.partition('orders', 0)
    const record = { timestampMs: 1, key: null, value: Buffer.alloc(100_000) }
    for (let i = 0; i < 5; i++) log.store(encodeBatch([record], { compression: 'gzip' }))
    log.commit()
    await assign(0)
    const offsets = async () => (await fake.world.complete(consumer.poll())).map((r) => r.offset)
    assert.deepEqual([await offsets(), await offsets(), await offsets()], [[0, 1], [2, 3], [4]])
  })

  it('returns the records of one broker without waiting for an idle one', async () => {
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 5000 })
    await assign(0, 1, 2)
    for (const value of ['a', 'b', 'c']) {
      fake.after(20, () => write(0, value))
      assert.deepEqual(await polled(100), [`0:${value}`])
    }
  })

  it('follows the leader hint in a response', async () => {
    write(0, 'a')
    await assign(0)
    assert.deepEqual(await polled(), ['0:a'])
    const asked = fake.metadataAsked.get(1)
    fake.partition('orders', 0).moveTo(2)
    write(0, 'b')
    const startMs = nowMs()
    assert.deepEqual(await polled(), ['0:b'])
    assert.ok(nowMs() - startMs < 100)
    assert.equal(fake.metadataAsked.get(1), asked)
    assert.equal(consumer.positions()[0]!.offset, 2)
  })

  it('reads from a replica in its rack while that serves (KIP-392)', async () => {
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100, rack: 'here' })
    write(0, 'a')
    const shared = fake.partition('orders', 0)
    shared.nearId = 2
    await assign(0)
    assert.deepEqual([await polled(), await polled()], [[], ['0:a']])
    assert.ok(shared.nearReads > 0)
    shared.nearId = -1
    write(0, 'b')
    assert.deepEqual(await polled(), ['0:b'], 'its leader has it')
    shared.nearId = 3
    fake.kill(3)
    write(0, 'c')
    const found = [...(await polled()), ...(await polled())]
    assert.deepEqual(found, [], 'the leader sends it to a node that is gone')
    shared.nearId = -1
    assert.deepEqual(await polled(), ['0:c'])
  })

  it('waits for the next leader when the only one is killed', async () => {
    write(0, 'a')
    await assign(0)
    await polled()
    fake.kill(1)
    fake.after(300, () => {
      fake.partition('orders', 0).moveTo(3)
      write(0, 'b')
    })
    const startMs = nowMs()
    assert.deepEqual(await polled(), ['0:b'])
    assert.ok(nowMs() - startMs < 400, `${nowMs() - startMs}`)
  })

  it('switches to the next leader when one stops responding', async () => {
    write(0, 'a')
    await assign(0)
    await polled()
    fake.freeze(1)
    fake.after(300, () => {
      fake.partition('orders', 0).moveTo(3)
      write(0, 'b')
    })
    const startMs = nowMs()
    assert.deepEqual(await polled(), ['0:b'])
    assert.ok(nowMs() - startMs < 1000, `${nowMs() - startMs}`)
  })

  it('returns records from other leaders while one is unavailable', async () => {
    await assign(0, 1, 2)
    fake.kill(2)
    fake.partition('orders', 1).moveTo(-1)
    write(0, 'a')
    write(1, 'b')
    write(2, 'c')
    assert.deepEqual([...(await polled()), ...(await polled())].sort(), ['0:a', '2:c'])
    assert.deepEqual(await polled(), [])
    fake.partition('orders', 1).moveTo(1)
    assert.deepEqual(await polled(), ['1:b'])
  })

  it('is not deceived by a node that does not know yet that it was replaced', async () => {
    write(0, 'a')
    await assign(0)
    // The response names the new leader, with a newer epoch than the stale metadata has.
    fake.cutOff(2)
    fake.cutOff(3)
    fake.partition('orders', 0).moveTo(2)
    assert.deepEqual(await polled(), ['0:a'])
    for (let i = 0; i < 5; i++) cluster.suspect('orders')
    write(0, 'b')
    assert.deepEqual(await polled(), ['0:b'])
  })

  describe('log truncation (KIP-320)', () => {
    let truncations: Truncation[]
    const truncatedAt1 = { topic: 'orders', partition: 0, fromOffset: 3, toOffset: 1 }

    beforeEach(() => {
      truncations = []
      const onTruncation = (truncation: Truncation) => truncations.push(truncation)
      consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100, onTruncation })
    })

    it('is detected at a new leader, whose records are then read', async () => {
      write(0, 'a', 'b', 'c')
      await assign(0)
      assert.deepEqual(await polled(), ['0:a', '0:b', '0:c'])
      const orders = fake.partition('orders', 0)
      orders.truncate(1)
      orders.moveTo(2)
      write(0, 'B', 'C', 'D', 'E')
      assert.deepEqual(await polled(), ['0:B', '0:C', '0:D', '0:E'])
      assert.deepEqual(truncations, [truncatedAt1])
      assert.deepEqual(
        consumer.positions().map(({ offset, epoch }) => [offset, epoch]),
        [[5, 2]],
      )
    })

    it('is detected when the new leader has appended nothing since', async () => {
      write(0, 'a', 'b', 'c')
      await assign(0)
      await polled()
      const orders = fake.partition('orders', 0)
      orders.truncate(1)
      orders.moveTo(2)
      assert.deepEqual(await polled(), [])
      write(0, 'B')
      assert.deepEqual(await polled(), ['0:B'])
      assert.deepEqual(truncations, [truncatedAt1])
    })

    it('is detected when the leader stays the same', async () => {
      write(0, 'a', 'b', 'c')
      await assign(0)
      await polled()
      fake.partition('orders', 0).truncate(1)
      assert.deepEqual(await polled(), [])
      assert.deepEqual(truncations, [truncatedAt1])
      write(0, 'B')
      assert.deepEqual(await polled(), ['0:B'])
    })

    it('is detected when resuming from a committed offset', async () => {
      write(0, 'a', 'b', 'c')
      const orders = fake.partition('orders', 0)
      orders.truncate(1)
      orders.moveTo(2)
      write(0, 'B', 'C', 'D', 'E')
      const place = { topic: 'orders', partition: 0, offset: 3, epoch: 1 }
      await fake.world.complete(consumer.assign([place]), 1000)
      assert.deepEqual(await polled(), ['0:B', '0:C', '0:D', '0:E'])
      assert.deepEqual(truncations, [truncatedAt1])
    })

    it('is not reported after a clean leader change', async () => {
      write(0, 'a')
      await assign(0)
      await polled()
      for (const [leaderId, value] of [
        [2, 'b'],
        [3, 'c'],
        [1, 'd'],
      ] as const) {
        fake.partition('orders', 0).moveTo(leaderId)
        write(0, value)
        assert.deepEqual(await polled(), [`0:${value}`])
      }
      assert.deepEqual(truncations, [])
    })
  })

  it('applies the reset policy when its offset is out of range', async () => {
    write(0, 'a', 'b', 'c')
    fake.partition('orders', 0).log.logStartOffset = 2
    const place = { topic: 'orders', partition: 0, offset: 0 }
    await fake.world.complete(consumer.assign([place]), 1000)
    assert.deepEqual(await polled(), [])
    assert.deepEqual(await polled(), ['0:c'])
  })

  it('looks up end offsets during a leader change', async () => {
    write(0, 'a', 'b')
    await assign(0)
    fake.kill(1)
    fake.after(200, () => fake.partition('orders', 0).moveTo(2))
    assert.equal(await fake.world.complete(consumer.offset('orders', 0, 'latest'), 2000), 2)
    fake.freeze(2)
    fake.after(200, () => fake.partition('orders', 0).moveTo(3))
    assert.equal(await fake.world.complete(consumer.offset('orders', 0, 'latest'), 2000), 2)
  })

  it('times out when no leader responds, without skipping records', async () => {
    write(0, 'a')
    consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100, retryTimeoutMs: 1000 })
    await assign(0)
    fake.partition('orders', 0).moveTo(-1)
    await assert.rejects(
      polled(),
      (error: unknown) => error instanceof KafkaError && error.code === 5,
    )
    for (const nodeId of fake.nodeIds) fake.kill(nodeId)
    await assert.rejects(
      polled(),
      (error: unknown) => error instanceof ClientError && error.code === 'unreachable',
    )
    await fake.boot(2)
    fake.partition('orders', 0).moveTo(2)
    assert.deepEqual(await polled(), ['0:a'])
  })

  it('fails immediately on a topic or a partition that does not exist', async () => {
    const isUnknown = (error: unknown) => error instanceof KafkaError && error.code === 3
    await assert.rejects(assign(7), isUnknown)
    const place = { topic: 'nothing', partition: 0 }
    await assert.rejects(fake.world.complete(consumer.assign([place]), 20_000), isUnknown)
  })
})
