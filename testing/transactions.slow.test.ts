/** Our own client's transactions on real nodes. */
import assert from 'node:assert/strict'
import type { Clock } from '../base/clock.ts'
import type { Network } from '../base/network.ts'
import { realClock } from '../base/real/clock.ts'
import { realNetwork } from '../base/real/network.ts'
import { INVALID_TXN_STATE, NONE, PRODUCER_FENCED } from '../base/wire/errors.ts'
import { ZERO_UUID } from '../base/wire/schema.ts'
import { deleteTopics } from '../kafka/api/20-delete-topics.ts'
import { Cluster } from '../libraries/client/cluster.ts'
import { fetchCommitted, lookUpCoordinator } from '../libraries/client/coordinator.ts'
import { KafkaError } from '../libraries/client/errors.ts'
import { Fetcher } from '../libraries/client/fetcher.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { Producer } from '../libraries/client/producer.ts'
import { TransactionalProducer } from '../libraries/client/transactional-producer.ts'
import { startCluster, type TestCluster } from './cluster.ts'

const record = (value: string, partition = 0) => ({ value: Buffer.from(value), partition })

describe('testing: transactions of our own client', () => {
  let nodes: TestCluster
  let cluster: Cluster

  before(async () => {
    nodes = await startCluster({ settings: { 'num.partitions': 2 } })
    cluster = new Cluster(
      { network: realNetwork, clock: realClock },
      { bootstrap: nodes.brokers, clientId: 'test', timeoutMs: 20_000 },
    )
  })
  after(async () => {
    await cluster.close()
    await nodes.stop()
  })

  const open = async (transactionalId: string) => {
    const producer = new TransactionalProducer(cluster, { transactionalId })
    await producer.open()
    return producer
  }

  /**
   * Reads up to the high watermarks. Markers are written after the commit response, so the last
   * stable offsets may lag.
   */
  const read = async (topic: string, isolation: 'committed' | 'uncommitted' = 'committed') => {
    const consumer = new Fetcher(cluster, { startAt: 'earliest', isolation, maxWaitMs: 50 })
    await consumer.assign([0, 1].map((partition) => ({ topic, partition })))
    const ends = new Fetcher(cluster, { startAt: 'earliest', isolation: 'uncommitted' })
    const values: string[] = []
    const isAtEnd = async () => {
      for (const { partition, offset } of consumer.positions()) {
        if (offset < (await ends.offset(topic, partition, 'latest'))) return false
      }
      return true
    }
    do {
      for (const { value } of await consumer.poll()) values.push(String(value))
    } while (!(await isAtEnd()))
    return values.sort()
  }

  it('shows what was committed, and nothing that was aborted', async () => {
    const producer = await open('shop')
    producer.begin()
    await producer.send('sales', [record('a'), record('b', 1)])
    await producer.commit()
    producer.begin()
    await producer.send('sales', [record('x'), record('y', 1)])
    await producer.abort()
    producer.begin()
    await producer.send('sales', [record('c')])
    await producer.commit()
    assert.deepEqual(await read('sales'), ['a', 'b', 'c'])
    assert.deepEqual(await read('sales', 'uncommitted'), ['a', 'b', 'c', 'x', 'y'])
  })

  it('commits the offsets of a group with the records, or neither', async () => {
    await new Producer(cluster).send('orders', [record('1'), record('2')])
    const member = new GroupMember(cluster, { group: 'sums', topics: ['orders'] })
    await member.join()
    const reading = { group: 'sums', ...member.identity }
    const producer = await open('sums')
    const committed = async () => {
      const { nodeId } = await lookUpCoordinator(cluster, 'sums')
      const options = { requireStable: true, timeoutMs: 5000 }
      const topics = await fetchCommitted(await cluster.node(nodeId), 'sums', null, options)
      return topics[0]?.partitions[0]?.committedOffset
    }
    const positions = [{ topic: 'orders', partition: 0, offset: 2, epoch: -1 }]
    producer.begin()
    await producer.send('totals', [record('3')])
    await producer.sendOffsets(reading, positions)
    await producer.abort()
    assert.equal(await committed(), undefined)
    producer.begin()
    await producer.send('totals', [record('3')])
    await producer.sendOffsets(reading, positions)
    await producer.commit()
    assert.equal(await committed(), 2)
    assert.deepEqual(await read('totals'), ['3'])
    await member.close()
  })

  it('fences the previous producer and aborts its open transaction', async () => {
    const old = await open('one')
    old.begin()
    await old.send('audit', [record('old')])
    const fresh = await open('one')
    await assert.rejects(old.commit(), (error) => error instanceof KafkaError)
    assert.equal(old.state, 'fenced')
    await assert.rejects(old.send('audit', [record('again')]), (error) => {
      return error instanceof KafkaError && error.code === PRODUCER_FENCED
    })
    fresh.begin()
    await fresh.send('audit', [record('new')])
    await fresh.commit()
    assert.deepEqual(await read('audit'), ['new'])
  })

  it('aborts a transaction without partitions, and continues', async () => {
    const deliveryTimeoutMs = 5000
    const producer = new TransactionalProducer(cluster, {
      transactionalId: 'late',
      deliveryTimeoutMs,
    })
    await producer.open()
    producer.begin()
    await producer.send('gone', [record('a')])
    await producer.commit()
    const body = {
      topics: [{ name: 'gone', topicId: ZERO_UUID }],
      topicNames: [],
      timeoutMs: 20_000,
    }
    const { responses } = await cluster.request(undefined, deleteTopics, body)
    assert.equal(responses[0]?.errorCode, NONE)
    producer.begin()
    await assert.rejects(producer.send('gone', [record('b')]))
    await producer.abort()
    producer.begin()
    await producer.send('there', [record('c')])
    await producer.commit()
    assert.deepEqual(await read('there'), ['c'])
  })

  it('finds out whether a transaction was committed when the response was lost', async () => {
    let isDeaf = false
    // A lost response breaks its connection, and moves the client's clock past every deadline.
    let skippedMs = 0
    const clock: Clock = { ...realClock, monotonicMs: () => realClock.monotonicMs() + skippedMs }
    const network: Network = {
      listen: (options, accept) => realNetwork.listen(options, accept),
      connect: (options, handler) =>
        realNetwork.connect(options, (connection) => {
          const heard = handler(connection)
          return {
            onBytes: (slab, start, end) => {
              if (!isDeaf) return heard.onBytes(slab, start, end)
              skippedMs += 3_600_000
              connection.destroy()
            },
            onDrain: () => heard.onDrain(),
            onClose: (error) => heard.onClose(error),
          }
        }),
    }
    const client = new Cluster(
      { network, clock },
      { bootstrap: nodes.brokers, clientId: 'deaf', timeoutMs: 60_000 },
    )
    const options = { transactionalId: 'deaf', deliveryTimeoutMs: 120_000 }
    const producer = new TransactionalProducer(client, options)
    await producer.open()
    for (const value of ['a', 'b']) {
      producer.begin()
      await producer.send('heard', [record(value)])
      isDeaf = true
      await assert.rejects(producer.commit())
      isDeaf = false
      if (value === 'a') await producer.commit()
      else {
        await assert.rejects(producer.abort(), (error) => {
          return error instanceof KafkaError && error.code === INVALID_TXN_STATE
        })
      }
    }
    producer.begin()
    await producer.send('heard', [record('c')])
    await producer.commit()
    assert.deepEqual(await read('heard'), ['a', 'b', 'c'])
    await client.close()
  })

  it('counts each record once while nodes are killed', async () => {
    const producer = await open('through-kills')
    const expected: string[] = []
    for (let at = 0; at < 30; at++) {
      const victim = nodes.nodes[((at / 5) % 3) | 0]!
      if (at % 5 === 1) await victim.kill()
      producer.begin()
      try {
        await producer.send('kept', [record(`${at}-0`), record(`${at}-1`, 1)])
        await producer.commit()
        expected.push(`${at}-0`, `${at}-1`)
      } catch {
        await producer.abort()
      }
      if (at % 5 === 3) await victim.start()
    }
    assert.ok(expected.length > 40, `${expected.length} records`)
    assert.deepEqual(await read('kept'), expected.sort())
  })
})
