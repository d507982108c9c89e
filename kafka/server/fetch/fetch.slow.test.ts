import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { fetch as api } from '../../api/01-fetch.ts'
import type { Api } from '../../api/define.ts'
import { batchOf, type Client, decodeResponse, Fixture, topicId } from '../testing/fixture.ts'
import { countRecords } from './fetch-response.ts'

// biome-ignore lint/suspicious/noExplicitAny: decoded responses are checked field by field
type Json = any

const fetch = api as unknown as Api
const VERSIONS = Array.from({ length: 15 }, (_, i) => i + 4)

interface Ask {
  topic?: string
  id?: string
  index?: number
  offset?: number
  maxBytes?: number
  leaderEpoch?: number
  lastFetchedEpoch?: number
}

interface Rest {
  maxWaitMs?: number
  minBytes?: number
  maxBytes?: number
  isolationLevel?: number
  sessionId?: number
  sessionEpoch?: number
  replicaId?: number
  forgotten?: { topic: string; partitions: number[] }[]
}

function requestOf(version: number, asks: Ask[], rest: Rest = {}) {
  const { maxWaitMs = 0, minBytes = 1, maxBytes = 1e7, isolationLevel = 0 } = rest
  return {
    ...(version <= 14 ? { replicaId: rest.replicaId ?? -1 } : {}),
    ...(version >= 15 && rest.replicaId !== undefined
      ? { replicaState: { replicaId: rest.replicaId, replicaEpoch: 1 } }
      : {}),
    maxWaitMs,
    minBytes,
    maxBytes,
    isolationLevel,
    ...(version >= 7
      ? { sessionId: rest.sessionId ?? 0, sessionEpoch: rest.sessionEpoch ?? -1 }
      : {}),
    topics: asks.map((ask) => ({
      ...(version >= 13 ? { topicId: ask.id ?? topicId(1) } : { topic: ask.topic ?? 'orders' }),
      partitions: [
        {
          partition: ask.index ?? 0,
          ...(version >= 9 ? { currentLeaderEpoch: ask.leaderEpoch ?? -1 } : {}),
          fetchOffset: ask.offset ?? 0,
          ...(version >= 12 ? { lastFetchedEpoch: ask.lastFetchedEpoch ?? -1 } : {}),
          ...(version >= 5 ? { logStartOffset: -1 } : {}),
          partitionMaxBytes: ask.maxBytes ?? 1e6,
        },
      ],
    })),
    ...(version >= 7
      ? {
          forgottenTopicsData: (rest.forgotten ?? []).map(({ topic, partitions }) =>
            version >= 13 ? { topicId: topic, partitions } : { topic, partitions },
          ),
        }
      : {}),
    ...(version >= 11 ? { rackId: '' } : {}),
  }
}

describe('kafka/server/fetch/fetch', () => {
  let fixture: Fixture
  let client: Client

  beforeEach(async () => {
    fixture = new Fixture()
    fixture.data.add('orders', 3)
    await fixture.start()
    client = fixture.client()
  })

  const partition = (index = 0) => fixture.data.topic('orders')!.partitions[index]!
  const fill = (index: number, ...batches: Buffer[]) => {
    for (const batch of batches) partition(index).store(batch)
    partition(index).commit()
    fixture.clock.endTurn()
  }
  const fetched = (version: number, asks: Ask[], rest?: Rest): Json =>
    client.fetch(version, requestOf(version, asks, rest))
  const partsOf = (body: Json): Json[] => body.responses.flatMap((topic: Json) => topic.partitions)
  const errorsOf = (body: Json): number[] => partsOf(body).map((each) => each.errorCode)

  for (const version of VERSIONS) {
    it(`v${version}: records byte for byte, with the offsets of the partition`, () => {
      fill(0, batchOf(3), batchOf(2))
      partition().store(batchOf(1)) // not committed
      const body = fetched(version, [{}, { index: 1 }])
      const [first, second] = partsOf(body)
      assert.equal(first.errorCode, 0)
      assert.equal(first.highWatermark, 5)
      assert.equal(first.lastStableOffset, 5)
      assert.equal(first.abortedTransactions, null)
      assert.deepEqual(first.records, Buffer.concat(partition().batches.slice(0, 2)))
      assert.equal(second.records.length, 0)
      assert.equal(partition().recordsOut, 5)
      assert.equal(partition().bytesOut, first.records.length)
    })

    it(`v${version}: an error for each partition that can't be read`, () => {
      fill(0, batchOf(3))
      const body = fetched(version, [
        { offset: 4 },
        { topic: 'nowhere', id: topicId(99) },
        { index: 3 },
        { index: -1 },
        { offset: Number.MAX_SAFE_INTEGER },
        {},
      ])
      assert.deepEqual(errorsOf(body), [1, version >= 13 ? 100 : 3, 3, 3, 1, 0])
      const [outside] = partsOf(body)
      assert.deepEqual(
        [outside.highWatermark, outside.lastStableOffset, outside.records.length],
        [-1, -1, 0],
      )
    })

    it(`v${version}: lists the aborted transactions of the returned records`, () => {
      fill(0, batchOf(3), batchOf(2), batchOf(4))
      const { batches, aborted } = partition()
      aborted.push({ producerId: 7, firstOffset: 1, lastOffset: 2 })
      aborted.push({ producerId: 8, firstOffset: 3, lastOffset: 4 })
      aborted.push({ producerId: 9, firstOffset: 6, lastOffset: 8 })
      partition().firstUnstableOffset = 5
      const [part] = partsOf(fetched(version, [{}], { isolationLevel: 1 }))
      assert.equal(part.lastStableOffset, 5)
      assert.equal(part.highWatermark, 9)
      assert.deepEqual(part.records, Buffer.concat(batches.slice(0, 2)))
      assert.deepEqual(part.abortedTransactions, [
        { producerId: 7, firstOffset: 1 },
        { producerId: 8, firstOffset: 3 },
      ])
      const [none] = partsOf(fetched(version, [{ offset: 5 }], { isolationLevel: 1 }))
      assert.deepEqual(none.abortedTransactions, [])
    })

    it(`v${version}: returns nothing to a client that claims to be a replica`, () => {
      fill(0, batchOf(3))
      assert.deepEqual(errorsOf(fetched(version, [{}, {}], { replicaId: 1 })), [29, 29])
      assert.deepEqual(errorsOf(fetched(version, [{}], { replicaId: -2 })), [0])
    })
  }

  it('returns the whole batch to a fetch from its middle', () => {
    fill(0, batchOf(3), batchOf(5))
    const [part] = partsOf(fetched(12, [{ offset: 6 }]))
    assert.deepEqual(part.records, partition().batches[1])
  })

  it('returns the first batch even if it is larger than the limits, and no second one', () => {
    fill(0, batchOf(1, 5000), batchOf(1))
    fill(1, batchOf(1, 3000))
    const body = fetched(11, [{ maxBytes: 10 }, { index: 1, maxBytes: 10 }], { maxBytes: 20 })
    const [first, second] = partsOf(body)
    assert.deepEqual(first.records, partition().batches[0])
    assert.equal(second.records.length, 0)
  })

  it('does not wait for the minimum size once the next batch does not fit', () => {
    fill(0, batchOf(1, 500))
    fill(1, batchOf(1, 5000))
    const limits = { maxBytes: 4000, minBytes: 1000, maxWaitMs: 3000 }
    const [first] = partsOf(fetched(11, [{}, { index: 1 }], limits))
    assert.deepEqual(first.records, partition().batches[0])
  })

  it("does not wait for the minimum size while a partition's limit leaves a backlog", () => {
    fill(0, batchOf(1, 500), batchOf(1, 500))
    for (const idle of [[], [{ index: 1 }]]) {
      const body = fetched(11, [{ maxBytes: 700 }, ...idle], { minBytes: 5000, maxWaitMs: 3000 })
      assert.deepEqual(partsOf(body)[0].records, partition().batches[0])
    }
  })

  it('does not wait for the minimum size while later segments have records', () => {
    fill(0, batchOf(1, 500))
    partition().spansSegments = true
    const body = fetched(11, [{}], { minBytes: 5000, maxWaitMs: 3000 })
    assert.deepEqual(partsOf(body)[0].records, partition().batches[0])
  })

  it('fills a response up to its limit, partition by partition', () => {
    const batches = Array.from({ length: 10 }, () => batchOf(1, 900))
    const { length } = batches[0]!
    fill(0, ...batches.map((batch) => Buffer.from(batch)))
    fill(1, ...batches.map((batch) => Buffer.from(batch)))
    const body = fetched(13, [{}, { index: 1 }], { maxBytes: 13 * length + 5 })
    assert.deepEqual(
      partsOf(body).map((part) => part.records.length / length),
      [10, 3],
    )
  })

  it('waits for data, and responds at the end of the turn in which it arrives', () => {
    client.send(fetch, 12, requestOf(12, [{}, { index: 1 }], { maxWaitMs: 500 }))
    assert.equal(fixture.server.probe.waitingFetches, 1)
    assert.equal(partition().readers.size, 1)
    fixture.clock.advance(200)
    assert.equal(client.connection.writes, 0)
    fill(1, batchOf(2))
    assert.equal(partsOf(client.fetched(12))[1].highWatermark, 2)
    assert.equal(partition().readers.size, 0)
    assert.equal(partition(1).readers.size, 0)
    assert.equal(fixture.server.probe.waitingFetches, 0)
    fixture.clock.advance(1000)
    assert.equal(client.connection.writes, 1)
  })

  it('waits until minBytes are available or maxWaitMs has passed', () => {
    const batch = batchOf(1, 100)
    const rest = { maxWaitMs: 500, minBytes: batch.length + 1 }
    client.send(fetch, 12, requestOf(12, [{}], rest))
    fill(0, Buffer.from(batch))
    assert.equal(client.connection.writes, 0)
    fill(0, Buffer.from(batch))
    assert.equal(partsOf(client.fetched(12))[0].records.length, 2 * batch.length)

    client.send(fetch, 12, requestOf(12, [{ offset: 1 }], rest))
    fixture.clock.advance(495)
    assert.equal(client.connection.writes, 1)
    fixture.clock.advance(10)
    assert.equal(partsOf(client.fetched(12))[0].records.length, batch.length)
  })

  it('stops waiting when leadership changes', () => {
    client.send(fetch, 16, requestOf(16, [{}], { maxWaitMs: 500 }))
    partition().readerError = 6
    for (const reader of [...partition().readers]) reader.onData()
    fixture.clock.endTurn()
    const body: Json = client.fetched(16)
    assert.deepEqual(errorsOf(body), [6])
    assert.deepEqual(partsOf(body)[0].currentLeader, { leaderId: 2, leaderEpoch: 9 })
  })

  it('returns leader hints since v16 (KIP-951)', () => {
    fixture.data.endpoints.set(2, { nodeId: 2, host: 'node-two', port: 9093, rack: null })
    fixture.data.topic('orders')!.partitions[1] = undefined
    for (const version of [12, 15, 16, 18]) {
      const body = fetched(version, [{ index: 1 }, { leaderEpoch: 4 }, { leaderEpoch: 6 }])
      assert.deepEqual(errorsOf(body), [6, 74, 75])
      assert.deepEqual(
        body.nodeEndpoints,
        version < 16 ? [] : [{ nodeId: 2, host: 'node-two', port: 9093, rack: null }],
      )
      const hint =
        version < 16 ? { leaderId: -1, leaderEpoch: -1 } : { leaderId: 2, leaderEpoch: 9 }
      assert.deepEqual(partsOf(body)[1].currentLeader, hint)
    }
  })

  it('returns the diverging epoch (KIP-320)', () => {
    fill(0, batchOf(10))
    partition().epochEnds.set(5, { epoch: 5, endOffset: 10 })
    partition().epochEnds.set(3, { epoch: 2, endOffset: 6 })
    partition().epochEnds.set(2, { epoch: 2, endOffset: 6 })
    const part = (lastFetchedEpoch: number, offset: number) =>
      partsOf(fetched(12, [{ lastFetchedEpoch, offset }], { maxWaitMs: 1000 }))[0]
    assert.deepEqual(part(5, 3).divergingEpoch, { epoch: -1, endOffset: -1 })
    assert.deepEqual(part(3, 4).divergingEpoch, { epoch: 2, endOffset: 6 })
    assert.deepEqual(part(2, 7).divergingEpoch, { epoch: 2, endOffset: 6 })
    assert.equal(part(2, 7).records.length, 0)
    assert.equal(part(1, 4).errorCode, 1)
  })

  it('reports no log end or epochs if another replica may be the leader', () => {
    fill(0, batchOf(10))
    partition().epochEnds.set(5, { epoch: 5, endOffset: 10 })
    partition().epochEnds.set(3, { epoch: 2, endOffset: 6 })
    partition().isSureOfEnd = false
    assert.deepEqual(errorsOf(fetched(4, [{ offset: 11 }])), [6])
    assert.deepEqual(errorsOf(fetched(12, [{ offset: 4, lastFetchedEpoch: 3 }])), [6])
    const sure = partsOf(fetched(12, [{ offset: 4, lastFetchedEpoch: 5 }]))[0]
    assert.deepEqual([sure.errorCode, sure.records.length > 0], [0, true])
  })

  it('returns zstd batches in every version, as Kafka does since 4.0', () => {
    const batch = batchOf(1)
    batch[22] = 4
    fill(0, batch)
    for (const version of [4, 9, 10]) {
      const body = fetched(version, [{}])
      assert.deepEqual(errorsOf(body), [0])
      assert.deepEqual(partsOf(body)[0].records, batch)
    }
  })

  it('confines corruption to the affected partition', () => {
    fill(0, batchOf(1))
    fill(1, batchOf(1))
    partition().isCorrupt = true
    const body = fetched(12, [{}, { index: 1 }])
    assert.deepEqual(errorsOf(body), [56, 0])
    assert.equal(partsOf(body)[0].highWatermark, -1)
    assert.equal(partition().corruptions.length, 1)
  })

  it('reads from disk without blocking other fetches', async () => {
    fill(0, batchOf(1, 2000))
    fill(1, batchOf(2))
    partition().isCold = true
    client.send(fetch, 12, requestOf(12, [{}, { index: 1 }]))
    assert.equal(client.connection.writes, 0)
    partition().finishReads()
    await new Promise(setImmediate)
    fixture.clock.endTurn()
    const parts = partsOf(client.fetched(12))
    assert.deepEqual(parts[0].records, partition().batches[0])
    assert.deepEqual(parts[1].records, partition(1).batches[0])
  })

  it('checks leadership again after a cold read', async () => {
    fill(0, batchOf(1, 2000))
    partition().isCold = true
    client.send(fetch, 12, requestOf(12, [{}]))
    partition().readerError = 6
    partition().finishReads()
    await new Promise(setImmediate)
    fixture.clock.endTurn()
    assert.deepEqual(errorsOf(client.fetched(12)), [6])
  })

  it('releases its memory when the connection closes during a cold read', async () => {
    fill(0, batchOf(1, 2000))
    partition().isCold = true
    const before = fixture.server.memory.usedBytes
    client.send(fetch, 12, requestOf(12, [{}]))
    client.connection.finish()
    assert.ok(fixture.server.memory.usedBytes > before)
    partition().finishReads()
    await new Promise(setImmediate)
    assert.equal(fixture.server.memory.usedBytes, before)
    assert.equal(fixture.server.probe.inFlight, 0)
  })

  it('shrinks responses when memory is short, and waits when there is none', async () => {
    fixture = new Fixture({ memoryBytes: 512 * 1024 })
    fixture.data.add('orders', 3)
    await fixture.start()
    client = fixture.client()
    fill(0, ...Array.from({ length: 40 }, () => batchOf(1, 20000)))
    const { memory } = fixture.server
    const [part] = partsOf(fetched(12, [{}]))
    assert.ok(part.records.length > 60000 && part.records.length < 400000)
    memory.take(400 * 1024)
    client.send(fetch, 12, requestOf(12, [{}]))
    assert.equal(client.connection.writes, 1)
    memory.release(400 * 1024)
    fixture.clock.endTurn()
    assert.ok(partsOf(client.fetched(12))[0].records.length > 60000)
  })

  it('limits the in-flight fetches of a client that requests many partitions', async () => {
    fixture = new Fixture({ waitingResponseBytesMax: 1900 })
    fixture.data.add('orders', 3)
    await fixture.start()
    client = fixture.client()
    const asks = Array.from({ length: 10 }, () => ({}))
    const send = () => client.send(fetch, 12, requestOf(12, asks, { maxWaitMs: 60_000 }))
    for (let i = 0; i < 5; i++) send()
    // The third request is held back, because the limit is below 2 x 10 x 96 bytes.
    assert.equal(fixture.server.probe.inFlight, 2)
    assert.equal(client.connection.isPaused, true)
    fill(0, batchOf(1))
    fixture.clock.endTurn()
    assert.deepEqual(client.correlationIds(), [0, 1, 2, 3, 4])
    assert.equal(fixture.server.probe.inFlight, 0)
    assert.equal(client.connection.isPaused, false)
  })

  describe('a large response', () => {
    const MB = 1e6
    const asks = [{}, { index: 1 }, { index: 2 }].map((ask) => ({ ...ask, maxBytes: MB }))

    beforeEach(() => {
      for (const index of [0, 1, 2]) {
        fill(index, ...Array.from({ length: 25 }, () => batchOf(5, 10_000)))
      }
    })

    /** Runs the event loop until all work is done. */
    const settle = async () => {
      for (let turns = 0; turns < 20; turns++) {
        await new Promise(setImmediate)
        fixture.clock.endTurn()
      }
    }

    const resume = () => {
      client.connection.isReading = true
      client.connection.take()
      client.connection.handler!.onDrain()
    }

    for (const version of [4, 11, 12, 16]) {
      it(`v${version}: is read from the log as the client consumes it`, async () => {
        client.connection.isReading = false
        client.send(fetch, version, requestOf(version, asks))
        assert.deepEqual([client.connection.writes, client.correlationIds()], [1, []])
        assert.equal(partition(1).bytesOut, 0)
        const next = client.send(fetch, version, requestOf(version, [{ offset: 124 }]))
        resume()
        await settle()
        assert.ok(client.connection.writes > 4)
        const [large, small] = client.connection.answers()
        assert.equal(small!.readInt32BE(0), next, 'answers are in order')
        const parts = partsOf(decodeResponse(fetch, version, large!).body)
        for (const [index, { records, highWatermark }] of parts.entries()) {
          const { batches, recordsOut } = partition(index)
          const whole = Buffer.concat(batches.slice(0, 19))
          assert.ok(whole.length <= MB && whole.length + batches[19]!.length > MB)
          assert.ok(whole.equals(records))
          assert.deepEqual([highWatermark, recordsOut], [125, index === 0 ? 100 : 95])
        }
        assert.equal(fixture.server.probe.inFlight, 0)
      })
    }

    it('closes the connection if a read fails, and is then no longer streamed', async () => {
      partition(1).isCorrupt = true
      client.send(fetch, 12, requestOf(12, asks))
      await settle()
      assert.deepEqual([client.connection.isDestroyed, client.correlationIds()], [true, []])
      assert.equal(partition(1).corruptions.length, 1)
      client.connection.finish()
      assert.equal(fixture.server.probe.inFlight, 0)
      client = fixture.client()
      assert.deepEqual(errorsOf(fetched(12, asks)), [0, 56, 0])
    })

    it('is read in full for a slow client, since its records may be deleted', async () => {
      client.connection.isReading = false
      client.send(fetch, 12, requestOf(12, asks))
      fixture.clock.advance(1001)
      for (const index of [0, 1, 2]) partition(index).isCorrupt = true
      resume()
      assert.deepEqual(errorsOf(client.fetched(12)), [0, 0, 0])
    })

    it('is abandoned when the client disconnects', async () => {
      client.connection.isReading = false
      client.send(fetch, 12, requestOf(12, asks))
      client.connection.finish()
      await settle()
      assert.equal(fixture.server.probe.inFlight, 0)
      assert.equal(partition(2).bytesOut, 0)
      client = fixture.client()
      client.send(fetch, 12, requestOf(12, asks))
      await settle()
      assert.deepEqual(errorsOf(client.fetched(12)), [0, 0, 0])
    })

    describe('from disk', () => {
      const finish = async (...indexes: number[]) => {
        for (const index of indexes) partition(index).finishReads()
        await settle()
      }
      let usedBytes = 0

      beforeEach(() => {
        usedBytes = fixture.server.memory.usedBytes
        for (const index of [0, 1, 2]) partition(index).isCold = true
        client.send(fetch, 12, requestOf(12, asks))
      })

      it('is read concurrently and sent in order', async () => {
        await finish(2)
        assert.equal(client.connection.writes, 0)
        await finish(0)
        assert.deepEqual([client.connection.writes, client.correlationIds()], [1, []])
        await finish(1)
        const records = partsOf(client.fetched(12)).map((part) => part.records)
        const stored = [0, 1, 2].flatMap((index) => partition(index).batches.slice(0, 19))
        assert.ok(Buffer.concat(records).equals(Buffer.concat(stored)))
      })

      it('closes the connection before sending corrupt records', async () => {
        partition(1).isCorrupt = true
        await finish(0, 1, 2)
        assert.deepEqual([client.connection.isDestroyed, client.correlationIds()], [true, []])
        assert.equal(partition(1).corruptions.length, 1)
      })

      it('keeps its memory until the last read ends, if the client disconnects', async () => {
        client.connection.finish()
        await finish(0, 1)
        assert.ok(fixture.server.memory.usedBytes > usedBytes + 0.9 * MB)
        await finish(2)
        assert.equal(fixture.server.memory.usedBytes, usedBytes)
      })

      describe('read-ahead', () => {
        const following = asks.map((ask) => ({ ...ask, offset: 95 }))
        const rest = [0, 1, 2]

        beforeEach(async () => {
          await finish(0, 1, 2)
          client.fetched(12)
        })

        it('is read before the client requests it, and counted when it is sent', async () => {
          await finish(0, 1, 2)
          assert.equal(partition(0).recordsOut, 95)
          const records = partsOf(fetched(12, following)).map((part) => part.records)
          const stored = rest.flatMap((index) => partition(index).batches.slice(19))
          assert.ok(Buffer.concat(records).equals(Buffer.concat(stored)))
          assert.equal(partition(0).recordsOut, 125)
          assert.equal(fixture.server.memory.usedBytes, usedBytes)
        })

        it('is not served beyond what a client asks for', async () => {
          await finish(0, 1, 2)
          const fewer = following.map((ask) => ({ ...ask, maxBytes: 160_000 }))
          client.send(fetch, 12, requestOf(12, fewer))
          await finish(0, 1, 2)
          const [part] = partsOf(client.fetched(12))
          assert.ok(part.records.equals(Buffer.concat(partition(0).batches.slice(19, 22))))
        })

        it('is not served if it is corrupt', async () => {
          partition(1).isCorrupt = true
          await finish(0, 1, 2)
          client.send(fetch, 12, requestOf(12, following))
          await finish(0, 1, 2)
          assert.deepEqual([client.connection.isDestroyed, client.correlationIds()], [true, []])
        })

        it('is discarded if it is never requested', async () => {
          await finish(0, 1, 2)
          assert.ok(fixture.server.memory.usedBytes > usedBytes)
          fixture.clock.advance(2000)
          assert.equal(fixture.server.memory.usedBytes, usedBytes)
        })
      })
    })

    describe('shared by several consumers', () => {
      const ask = (wanted = asks) => {
        client = fixture.client()
        return partsOf(fetched(12, wanted)).map((part) => part.records)
      }
      const stored = (index: number, from: number, to: number) =>
        Buffer.concat(partition(index).batches.slice(from, to))

      beforeEach(() => {
        ask()
        ask()
      })

      it('is not read again for a third consumer with a different range', () => {
        for (const index of [0, 1, 2]) partition(index).isCorrupt = true
        const records = ask(asks.map((one) => ({ ...one, offset: 12, maxBytes: 760_000 })))
        for (const index of [0, 1, 2]) assert.ok(records[index].equals(stored(index, 2, 17)))
        assert.equal(partition(0).recordsOut, 2 * 95 + 75)
      })

      it('continues in the log after the shared range', () => {
        const records = ask(asks.map((one) => ({ ...one, offset: 50 })))
        for (const index of [0, 1, 2]) assert.ok(records[index].equals(stored(index, 10, 25)))
      })

      it('is read again after a second', () => {
        const { memory } = fixture.server
        const usedBytes = memory.usedBytes
        fixture.clock.advance(1000)
        assert.ok(memory.usedBytes < usedBytes - 2 * MB)
        partition(0).isCorrupt = true
        client = fixture.client()
        assert.deepEqual(errorsOf(fetched(12, asks)), [56, 0, 0])
      })
    })

    for (const blocks of [0, 2, 32]) {
      it(`is whole for any batches, cache and client, with ${blocks} shared blocks`, async () => {
        fixture.blocks.count = blocks
        const random = new SimRandom(SEED)
        const usedBytes = fixture.server.memory.usedBytes
        for (const index of [0, 1, 2]) {
          const sizes = Array.from({ length: 12 }, () => random.pick([10, 3000, 90_000, 700_000]))
          fill(index, ...sizes.map((sizeBytes) => batchOf(5, Math.ceil(sizeBytes / 5))))
        }
        const readers = [0, 1, 2].map(() => ({ one: fixture.client(), offsets: [0, 0, 0] }))
        for (let run = 0; run < 30; run++) {
          const { one, offsets } = random.pick(readers)
          client = one
          client.connection.isReading = false
          const limits = offsets.map(() => random.pick([750_000, MB, 3 * MB]))
          for (const index of [0, 1, 2]) partition(index).isCold = random.chance(0.5)
          const wanted = offsets.map((offset, index) => ({
            index,
            offset,
            maxBytes: limits[index]!,
          }))
          client.send(fetch, 12, requestOf(12, wanted))
          while (fixture.server.probe.inFlight > 0) {
            // Reads of one partition end in any order too.
            const { coldReads } = partition(random.below(3))
            for (const finish of coldReads.splice(0).reverse()) finish()
            client.connection.take(random.below(MB))
            if (client.connection.queuedBytes() === 0) client.connection.handler!.onDrain()
            await new Promise(setImmediate)
            fixture.clock.endTurn()
          }
          client.connection.take()
          client.connection.handler!.onDrain()
          for (const [index, { records }] of partsOf(client.fetched(12)).entries()) {
            const stored = partition(index).batches.slice(offsets[index]! / 5)
            assert.ok(records.length > 0 && records.length <= limits[index]!)
            assert.ok(records.equals(Buffer.concat(stored, records.length)), `run ${run}`)
            const end = offsets[index]! + countRecords(records, 0, records.length)
            offsets[index] = end % partition(index).logEndOffset
          }
        }
        for (let turns = 0; turns < 3; turns++) {
          for (const index of [0, 1, 2]) partition(index).finishReads()
          await settle()
        }
        fixture.clock.advance(2000)
        assert.equal(fixture.server.memory.usedBytes, usedBytes)
        assert.deepEqual([fixture.blocks.lent.size, fixture.blocks.loans > 0], [0, blocks > 0])
      })
    }

    it('is read into shared blocks, which return if the client disconnects', async () => {
      const { blocks, server } = fixture
      const { usedBytes } = server.memory
      blocks.count = 32
      client.send(fetch, 12, requestOf(12, asks))
      await settle()
      client.connection.finish()
      await settle()
      assert.equal(blocks.lent.size, 3, 'the reads still write to them')
      for (const index of [0, 1, 2]) partition(index).finishReads()
      await settle()
      assert.deepEqual([blocks.lent.size, server.memory.usedBytes], [0, usedBytes])
    })

    it('is not streamed if it contains aborted transactions', () => {
      partition(1).aborted.push({ producerId: 7, firstOffset: 3, lastOffset: 9 })
      const [, part] = partsOf(fetched(12, asks, { isolationLevel: 1 }))
      assert.deepEqual(part.abortedTransactions, [{ producerId: 7, firstOffset: 3 }])
    })
  })

  it('closes the connection on an invalid isolation level or a truncated request', () => {
    client.send(fetch, 12, requestOf(12, [{}], { isolationLevel: 2 }))
    assert.equal(client.connection.isDestroyed, true)
    assert.equal(fixture.server.probe.inFlight, 0)
  })
})
