import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { QuotaTable, quotaKey } from '../../base/security/quotas.ts'
import { collectionOf } from '../../base/testing/retained-bytes.ts'
import { defineApiSchema } from '../../base/wire/api-schema.ts'
import { decodeBatch, encodeBatch } from '../../base/wire/batch/records.ts'
import { int16, string, struct } from '../../base/wire/schema.ts'
import { produce as produceApi } from '../api/00-produce.ts'
import { fetch as fetchApi } from '../api/01-fetch.ts'
import { apiVersions as apiVersionsApi } from '../api/18-api-versions.ts'
import { type Api, defineApi } from '../api/define.ts'
import { registry } from '../api/registry.ts'
import { Unavailable } from '../unavailable.ts'
import { batchOf, type Client, Fixture, frame } from './testing/fixture.ts'

const produce = produceApi as unknown as Api
const fetch = fetchApi as unknown as Api
const apiVersions = apiVersionsApi as unknown as Api

/** An API on the slow path whose handler completes when the test tells it to. */
function askApi() {
  const calls: { name: string; resolve: () => void; reject: (error: Error) => void }[] = []
  const api = defineApi(
    defineApiSchema({
      key: 12,
      name: 'Ask',
      versions: [0, 1],
      flexibleSince: 1,
      request: struct({ name: string() }),
      response: struct({ errorCode: int16(), name: string() }),
    }),
    {
      requiredAcls: 'anybody',
      handle: (_context, { name }) => {
        if (name === 'now') return { errorCode: 0, name }
        if (name === 'throw') throw new Error('a fault')
        return new Promise((resolve, reject) => {
          calls.push({ name, resolve: () => resolve({ errorCode: 0, name }), reject })
        })
      },
      errorResponse: (_context, _request, { errorCode, message }) => ({ errorCode, name: message }),
    },
  ) as unknown as Api
  return { api, calls }
}

const produceRequest = (acks: number) => ({
  transactionalId: null,
  acks,
  timeoutMs: 1000,
  topicData: [{ name: 'orders', partitionData: [{ index: 0, records: batchOf(1) }] }],
})

const fetchRequest = (maxWaitMs: number, offset = 0) => ({
  replicaId: -1,
  maxWaitMs,
  minBytes: 1,
  maxBytes: 1e7,
  isolationLevel: 0,
  topics: [
    {
      topic: 'orders',
      partitions: [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 1e6 }],
    },
  ],
})

const settle = () => new Promise<void>((resolve) => setImmediate(resolve))

describe('kafka/server/connection', () => {
  let fixture: Fixture
  let client: Client
  let ask: ReturnType<typeof askApi>

  const prepare = async (options = {}) => {
    ask = askApi()
    const apis = [...registry.filter(({ key }) => key !== 12), ask.api]
    const features = () => ({ supported: [], finalizedEpoch: 1, finalized: [] })
    fixture = new Fixture(options, apis, { cluster: { features } })
    fixture.data.add('orders', 1)
    await fixture.start()
    client = fixture.client()
  }
  beforeEach(() => prepare())

  const partition = () => fixture.data.topic('orders')!.partitions[0]!
  const lastLine = () => fixture.logger.lines.at(-1)
  const whole = (name = 'now', correlationId = 9) => frame(ask.api, 0, correlationId, { name })

  describe('fairness', () => {
    const inflatingTo = (sizeBytes: number) =>
      encodeBatch([{ timestampMs: 1, key: null, value: Buffer.alloc(sizeBytes) }], {
        compression: 'gzip',
      })
    const bulk = (acks: number, records = batchOf(1, 250_000)) => ({
      ...produceRequest(acks),
      topicData: [{ name: 'orders', partitionData: [{ index: 0, records }] }],
    })

    it('reads bulk connections in turn, and a small one always', () => {
      const senders = Array.from({ length: 36 }, () => ({ one: fixture.client(), count: 0 }))
      // A connection's first request has a lane of its own.
      for (const { one } of senders) one.send(produce, 9, bulk(0))
      const turns: (() => void)[] = []
      fixture.clock.soon = (run) => void turns.push(run)
      for (let turn = 0; turn < 24; turn++) {
        let reads = 0
        for (const sender of senders) {
          for (let i = 0; i < 8 && !sender.one.connection.isPaused; i++, reads++, sender.count++)
            sender.one.send(produce, 9, bulk(0), false)
        }
        assert.ok(turn === 0 || reads <= 18, `${reads} reads in one turn`)
        client.send(produce, 9, produceRequest(0), false)
        assert.equal(client.connection.isPaused, false)
        for (const run of turns.splice(0)) run()
      }
      assert.ok(senders.every(({ count }) => count >= 6))
    })

    it('does not end a turn because the process was interrupted', () => {
      const append = partition().append.bind(partition())
      partition().append = (...all) => {
        fixture.clock.spend(50)
        append(...all)
      }
      client.connection.send(Buffer.concat(Array(5).fill(frame(produce, 9, 0, bulk(0)))))
      assert.deepEqual([partition().batches.length, client.connection.isPaused], [5, false])
    })

    for (const [shape, records, batchCount, requestCount, perTurn] of [
      ['batches that inflate', inflatingTo(750_000), 1, 10, 3],
      ['many tiny gzip requests', inflatingTo(10), 1, 100, 180],
      ['many gzip batches in a request', inflatingTo(10), 40, 4, 160],
      ['many uncompressed batches in a request', batchOf(1), 40, 10, 560],
    ] as const) {
      it(`bounds the work per turn of ${shape}, and drops none`, () => {
        const turns: (() => void)[] = []
        fixture.clock.soon = (run) => void turns.push(run)
        const partitionData = Array(batchCount).fill({ index: 0, records })
        const request = { ...produceRequest(0), topicData: [{ name: 'orders', partitionData }] }
        const all = Buffer.concat(Array(requestCount).fill(frame(produce, 9, 0, request)))
        const senders = Array.from({ length: 30 }, () => fixture.client().connection)
        for (const sender of senders) sender.send(all)
        const { batches } = partition()
        assert.ok(batches.length <= 5 * perTurn, `${batches.length} batches in the first turn`)
        for (let i = 0; i < 5; i++) client.send(produce, 9, bulk(0, inflatingTo(10)), false)
        // Requests of the same cost take turns, and cheaper ones pass.
        if (requestCount === 100) for (const run of turns.splice(0)) run()
        assert.equal(client.connection.isPaused, false)
        const { length } = batches
        for (const sender of senders.slice(0, 20)) sender.finish()
        assert.equal(batches.length, length, 'the requests of a closed connection keep their turn')
        while (turns.length > 0) {
          const before = batches.length
          for (const run of turns.splice(0)) run()
          assert.ok(batches.length - before <= 2 * perTurn)
        }
        assert.equal(batches.length, 30 * requestCount * batchCount + 5)
        assert.equal(fixture.server.connectionCount, 11)
      })
    }

    it('does not count the wait for a turn as a stall of the client', async () => {
      await prepare({ stallMs: 10_000 })
      const request = frame(produce, 9, 0, bulk(0, inflatingTo(2_500_000)))
      client.connection.send(Buffer.concat([request, request, request, request.subarray(0, 100)]))
      assert.equal(partition().batches.length, 2)
      fixture.clock.spend(20_000)
      fixture.clock.advance(9000)
      assert.equal(partition().batches.length, 3)
      assert.equal(client.connection.isDestroyed, false)
    })

    it('makes a bulk producer wait for its own responses only while the node is busy', () => {
      const waiting = () => partition().replicated.length
      for (let i = 0; i < 35; i++) client.send(produce, 9, bulk(-1))
      assert.deepEqual([waiting(), client.connection.isPaused], [34, true])
      fixture.client().send(produce, 9, bulk(-1))
      const small = fixture.client()
      for (let i = 0; i < 5; i++) small.send(produce, 9, produceRequest(-1))
      assert.equal(waiting(), 40)
      partition().commit()
      fixture.clock.endTurn()
      assert.deepEqual([waiting(), client.connection.isPaused], [1, false])
      client.connection.finish()
      assert.equal(fixture.server.probe.inFlightBytes, 0)
    })
  })

  describe('frames', () => {
    it('parses requests however the stream is fragmented', () => {
      const stream = Buffer.concat([
        whole('now', 1),
        frame(produce, 9, 2, produceRequest(0)),
        whole('now', 3),
        frame(produce, 9, 4, { ...produceRequest(0), topicData: [] }),
        whole('now', 5),
      ])
      for (let pieceBytes = 1; pieceBytes <= stream.length; pieceBytes++) {
        const cut = fixture.client()
        cut.connection.send(stream, pieceBytes)
        fixture.clock.endTurn()
        assert.deepEqual(cut.correlationIds(), [1, 3, 5], `in pieces of ${pieceBytes}`)
        assert.equal(cut.connection.writes, 1)
        cut.connection.finish()
      }
    })

    it('grows its buffer with the received bytes, not the declared size', () => {
      const { memory } = fixture.server
      const before = memory.usedBytes
      const head = Buffer.alloc(8)
      head.writeInt32BE(100_000_000, 0)
      client.connection.send(head)
      assert.ok(memory.usedBytes - before <= 4096)
      for (let sent = 0; sent < 1_000_000; sent += 50_000) {
        client.connection.send(Buffer.alloc(50_000))
        assert.ok(memory.usedBytes - before <= 6 * (sent + 50_000))
      }
      client.connection.finish()
      assert.equal(memory.usedBytes, before)
    })

    it('owns no buffer between requests', () => {
      const { memory } = fixture.server
      const before = memory.usedBytes
      client.connection.send(whole(), 5)
      fixture.clock.endTurn()
      assert.equal(memory.usedBytes, before)
    })

    const badSizes: [string, Buffer, RegExp][] = [
      ['negative', Buffer.from('ffffffff00000000', 'hex'), /invalid request size/],
      ['zero', Buffer.from('0000000000000000', 'hex'), /invalid request size/],
      ['too large', Buffer.from('0640000100000000', 'hex'), /invalid request size/],
      ['too large for Metadata', Buffer.from('010000010003000c', 'hex'), /invalid request size/],
      ['an HTTP request', Buffer.from('GET / HTTP/1.1\r\n\r\n'), /HTTP/],
      ['a POST', Buffer.from('POST /x HTTP/1.1\r\n\r\n'), /HTTP/],
      ['a TLS hello', Buffer.from('160301020001000001fc0303', 'hex'), /TLS/],
      ['too short for a header', Buffer.from('00000003001200', 'hex'), /malformed/],
      [
        'a client id beyond the end',
        Buffer.from('0000000a001200000000000100ff', 'hex'),
        /malformed/,
      ],
    ]
    for (const [name, bytes, message] of badSizes) {
      for (const pieceBytes of [1, 3, 100]) {
        it(`${name}, in pieces of ${pieceBytes}: one line, and the connection is closed`, () => {
          client.connection.send(bytes, pieceBytes)
          assert.equal(client.connection.isDestroyed, true)
          assert.equal(fixture.logger.lines.length, 1)
          assert.match(lastLine()!.message, message)
          client.connection.finish()
          assert.equal(fixture.closedBy('malformed'), 1)
          const other = fixture.client()
          other.connection.send(whole())
          fixture.clock.endTurn()
          assert.deepEqual(other.correlationIds(), [9])
        })
      }
    }

    it('takes requests up to the limit', async () => {
      await prepare({ requestBytesMax: 1000 })
      const limit = whole('x'.repeat(1000 - (whole('').length - 4)))
      assert.equal(limit.readInt32BE(0), 1000)
      client.connection.send(limit)
      assert.equal(client.connection.isDestroyed, false)
      assert.equal(ask.calls.length, 1)
      client.connection.finish()
      client = fixture.client()
      client.connection.send(whole('x'.repeat(1001 - (whole('').length - 4))))
      assert.equal(client.connection.isDestroyed, true)
    })

    it('accepts large requests only for Produce', async () => {
      await prepare({ otherRequestBytesMax: 1000 })
      const head = Buffer.from('000003e900000009', 'hex')
      client.connection.send(head)
      assert.equal(client.connection.isDestroyed, false)
      for (const pieceBytes of [1, 5, 8]) {
        client = fixture.client()
        const other = Buffer.from('000003e900010009', 'hex')
        client.connection.send(other, pieceBytes)
        assert.equal(client.connection.isDestroyed, true)
        assert.deepEqual(lastLine()!.fields?.['maxBytes'], 1000)
      }
    })
  })

  describe('versions', () => {
    it('responds to an unknown ApiVersions version with error 35 in version 0', () => {
      for (const version of [6, 99, -1]) {
        const bytes = frame(apiVersions, 4, 7, { clientSoftwareName: 'x' })
        bytes.writeInt16BE(version, 6)
        client.connection.send(bytes)
        fixture.clock.endTurn()
        const { correlationId, body } = client.answer(apiVersions, 0)
        assert.equal(correlationId, 7)
        const { errorCode, apiKeys } = body as { errorCode: number; apiKeys: unknown }
        assert.equal(errorCode, 35)
        assert.deepEqual(apiKeys, [{ apiKey: 18, minVersion: 0, maxVersion: 5 }])
      }
    })

    it('closes on other unknown versions and keys', () => {
      const unknown: [number, number][] = [
        [12, 2],
        [0, 2],
        [0, 14],
        [1, 3],
        [1, 19],
        [4, 0],
        [999, 0],
        [-1, 0],
      ]
      for (const [apiKey, version] of unknown) {
        client = fixture.client()
        const bytes = whole()
        bytes.writeInt16BE(apiKey, 4)
        bytes.writeInt16BE(version, 6)
        client.connection.send(bytes)
        assert.equal(client.connection.isDestroyed, true, `${apiKey} v${version}`)
        assert.match(lastLine()!.message, /unsupported API/)
        client.connection.finish()
      }
      assert.equal(fixture.closedBy('unsupported'), unknown.length)
    })
  })

  describe('order', () => {
    it('responds to fast-path requests in order, whichever completes first', () => {
      client.send(produce, 9, produceRequest(-1))
      client.send(fetch, 4, fetchRequest(5000, 1))
      client.send(produce, 9, produceRequest(1))
      const [first] = partition().replicated.splice(0)
      const [third] = partition().written.splice(0)
      third!.waiter.onAck(third!.slot, 0)
      fixture.clock.endTurn()
      assert.equal(client.connection.writes, 0)
      first!.waiter.onAck(first!.slot, 0)
      fixture.clock.endTurn()
      assert.deepEqual(client.correlationIds(), [0])
      partition().commit()
      fixture.clock.endTurn()
      assert.deepEqual(client.correlationIds(), [1, 2])
      assert.equal(client.connection.writes, 2)
    })

    it('starts no later request until a slow-path request completes', async () => {
      client.send(ask.api, 1, { name: 'first' })
      client.send(produce, 9, produceRequest(0))
      client.send(ask.api, 0, { name: 'second' })
      assert.equal(partition().batches.length, 0)
      assert.equal(ask.calls.length, 1)
      assert.equal(client.connection.isPaused, true)
      ask.calls[0]!.resolve()
      await settle()
      fixture.clock.endTurn()
      assert.equal(partition().batches.length, 1)
      assert.equal(ask.calls.length, 2)
      assert.equal(client.connection.isPaused, false)
      ask.calls[1]!.resolve()
      await settle()
      fixture.clock.endTurn()
      assert.deepEqual(client.correlationIds(), [0, 2])
    })

    it('starts a slow-path request while fast-path requests are waiting', () => {
      client.send(fetch, 4, fetchRequest(5000))
      client.send(ask.api, 0, { name: 'now' })
      client.send(ask.api, 0, { name: 'later' })
      assert.equal(ask.calls.length, 1)
      assert.equal(client.connection.writes, 0)
      fixture.clock.advance(5010)
      assert.deepEqual(client.correlationIds(), [0, 1])
    })

    it('keeps responses in order for any order of completion', async () => {
      const kind = fc.constantFrom('slow', 'now', 'replicated', 'written', 'fetch')
      await fc.assert(
        fc.property(
          fc.array(kind, { minLength: 1, maxLength: 30 }),
          fc.iterator(fc.nat(1000), { minLength: Infinity }),
          async (kinds, choices) => {
            await prepare()
            let sent = 0
            const received: number[] = []
            for (let round = 0; round < 400 && received.length < kinds.length; round++) {
              const choice = choices.next().value!
              if (choice % 3 === 0 && sent < kinds.length) {
                const each = kinds[sent++]
                if (each === 'slow') client.send(ask.api, 0, { name: 'slow' }, choice % 2 === 0)
                if (each === 'now') client.send(ask.api, 0, { name: 'now' }, choice % 2 === 0)
                if (each === 'replicated') client.send(produce, 9, produceRequest(-1))
                if (each === 'written') client.send(produce, 9, produceRequest(1))
                if (each === 'fetch') client.send(fetch, 4, fetchRequest(700, choice % 4))
              } else if (choice % 3 === 1) {
                const waiting = [...partition().replicated, ...partition().written]
                const picked = waiting[choice % Math.max(1, waiting.length)]
                if (picked !== undefined) {
                  for (const list of [partition().replicated, partition().written]) {
                    const at = list.indexOf(picked)
                    if (at !== -1) list.splice(at, 1)
                  }
                  picked.waiter.onAck(picked.slot, 0)
                }
              } else if (choice % 2 === 0) ask.calls.shift()?.resolve()
              else fixture.clock.advance(choice)
              await settle()
              fixture.clock.endTurn()
              received.push(...client.correlationIds())
            }
            assert.deepEqual(
              received,
              received.map((_, i) => i),
            )
            // If every request was sent, every request eventually gets a response.
            if (sent < kinds.length) return
            for (let i = 0; i < 40; i++) {
              ask.calls.shift()?.resolve()
              await settle()
              partition().commit()
              fixture.clock.advance(1000)
            }
            received.push(...client.correlationIds())
            assert.equal(received.length, kinds.length)
            assert.equal(fixture.server.probe.inFlight, 0)
          },
        ),
        { numRuns: 60 },
      )
    })
  })

  describe('limits', () => {
    it('stops reading while too many requests are in flight', async () => {
      await prepare({ unansweredMax: 3 })
      for (let i = 0; i < 5; i++) client.send(produce, 9, produceRequest(-1))
      assert.equal(partition().batches.length, 3)
      assert.equal(client.connection.isPaused, true)
      partition().commit()
      fixture.clock.endTurn()
      assert.equal(partition().batches.length, 5)
      assert.equal(client.connection.isPaused, false)
      partition().commit()
      fixture.clock.endTurn()
      assert.deepEqual(client.correlationIds(), [0, 1, 2, 3, 4])
    })

    it('applies backpressure to a client until it reads its responses', async () => {
      await prepare({ waitingResponseBytesMax: 5000 })
      for (let i = 0; i < 8; i++) partition().store(batchOf(1, 2000))
      partition().commit()
      client.connection.isReading = false
      for (let i = 0; i < 4; i++) client.send(fetch, 4, fetchRequest(0))
      assert.equal(client.connection.isPaused, true)
      assert.ok(client.connection.queuedBytes() < 20000)
      client.connection.isReading = true
      client.connection.take()
      client.connection.handler!.onDrain()
      fixture.clock.endTurn()
      assert.deepEqual(client.correlationIds(), [0, 1, 2, 3])
      assert.equal(client.connection.isPaused, false)
    })

    it('closes a client that sends and never reads', async () => {
      await prepare({ stallMs: 10_000 })
      const { memory } = fixture.server
      const before = memory.usedBytes
      client.connection.isReading = false
      client.send(ask.api, 0, { name: 'now' })
      client.send(ask.api, 0, { name: 'now' })
      fixture.clock.advance(9000)
      client.connection.take(1) // read one of the two responses
      fixture.clock.advance(9000)
      assert.equal(client.connection.isDestroyed, false)
      fixture.clock.advance(6000)
      assert.equal(client.connection.isDestroyed, true)
      client.connection.finish()
      fixture.clock.endTurn()
      assert.equal(memory.usedBytes, before)
      assert.equal(fixture.closedBy('stalled'), 1)
    })

    it('keeps a slow reader while others wait for memory, and while its backlog grows', () => {
      fixture.server.memory.wait({
        onMemory() {
          fixture.server.memory.wait(this)
        },
      })
      client.connection.isReading = false
      client.send(ask.api, 0, { name: 'now' })
      for (let i = 0; i < 5; i++) {
        client.send(ask.api, 0, { name: 'now' })
        fixture.clock.advance(40_000)
        client.connection.take(1)
        client.send(ask.api, 0, { name: 'now' })
      }
      assert.equal(client.connection.isDestroyed, false)
    })

    it('keeps response buffers until they have been sent', () => {
      client.connection.isReading = false
      const { memory } = fixture.server
      for (let i = 0; i < 8; i++) partition().store(batchOf(1, 2000))
      partition().commit()
      const before = memory.usedBytes
      client.send(fetch, 4, fetchRequest(0))
      assert.ok(memory.usedBytes > before)
      // If the buffer had been released, it would be poisoned and reused here.
      const other = fixture.client()
      other.send(fetch, 4, fetchRequest(0))
      client.connection.take()
      const [mine] = client.connection.answers()
      const [theirs] = other.connection.answers()
      assert.deepEqual(mine!.subarray(4), theirs!.subarray(4))
      client.connection.handler!.onDrain()
      assert.equal(memory.usedBytes, before)
    })

    it('closes a client that stops inside a request', async () => {
      await prepare({ stallMs: 10_000 })
      client.connection.send(whole().subarray(0, 9))
      fixture.clock.advance(20_000)
      assert.equal(client.connection.isDestroyed, true)
    })

    it('closes idle connections, but not one that awaits a response', async () => {
      await prepare({ idleMs: 1000 })
      const waiting = fixture.client()
      waiting.send(ask.api, 0, { name: 'long' })
      client.send(ask.api, 0, { name: 'now' })
      fixture.clock.advance(900)
      assert.equal(client.connection.isDestroyed, false)
      fixture.clock.advance(500)
      assert.equal(client.connection.isDestroyed, true)
      assert.equal(waiting.connection.isDestroyed, false)
      client.connection.finish()
      assert.equal(fixture.closedBy('idle'), 1)
    })

    it('rejects connections beyond the limits', async () => {
      await prepare({ connectionsMax: 4, connectionsPerAddressMax: 2 })
      const [b, c, d, e, f] = ['127.0.0.1', '127.0.0.1', '10.0.0.1', '10.0.0.2', '10.0.0.3'].map(
        (address) => fixture.client(address).connection,
      )
      assert.deepEqual(
        [b, c, d, e, f].map((each) => each!.isDestroyed),
        [false, true, false, false, true],
      )
      b!.finish()
      assert.equal(fixture.client('127.0.0.1').connection.isDestroyed, false)
      assert.equal(fixture.closedBy('limit'), 2)
    })

    it('rejects connections that would take the file descriptors of the logs', async () => {
      await prepare({})
      fixture.server.counts.descriptorsMax = 2
      const [second, third] = [fixture.client().connection, fixture.client().connection]
      assert.deepEqual([second.isDestroyed, third.isDestroyed], [false, true])
      second.finish()
      assert.equal(fixture.client().connection.isDestroyed, false)
    })

    it('lets only one connection buffer a request when memory is short', async () => {
      await prepare({ memoryBytes: 100_000 })
      const big = frame(produce, 9, 1, {
        ...produceRequest(0),
        topicData: [
          { name: 'orders', partitionData: [{ index: 0, records: batchOf(1, 150_000) }] },
        ],
      })
      const clients = [client, fixture.client(), fixture.client()]
      const sent = clients.map(() => 0)
      for (let round = 0; round < 100; round++) {
        clients.forEach(({ connection }, i) => {
          if (connection.isPaused || sent[i]! >= big.length) return
          connection.send(big.subarray(sent[i], sent[i]! + 20_000))
          sent[i]! += 20_000
        })
        assert.ok(fixture.server.memory.usedBytes < 600_000)
        fixture.clock.endTurn()
      }
      assert.equal(partition().batches.length, 3)
    })

    it('5,000 idle connections own no buffers and little memory', () => {
      const { memory } = fixture.server
      const before = memory.usedBytes
      const clients = Array.from({ length: 5000 }, () => fixture.client())
      for (const each of clients) each.send(ask.api, 0, { name: 'now' })
      assert.equal(memory.usedBytes, before)
      assert.equal(fixture.server.connectionCount, 5001)
      assert.ok(fixture.clock.timerCount <= 2)
      for (const each of clients) each.connection.finish()
      assert.equal(fixture.server.connectionCount, 1)
    })
  })

  describe('faults', () => {
    it('closes the connection and logs an error when a handler throws', async () => {
      client.send(ask.api, 0, { name: 'throw' })
      assert.equal(client.connection.isDestroyed, true)
      assert.equal(lastLine()!.fields?.['event'], 'request.failed')
      client = fixture.client()
      client.send(ask.api, 0, { name: 'fail' })
      ask.calls[0]!.reject(new Error('another fault'))
      await settle()
      assert.equal(client.connection.isDestroyed, true)
    })

    it('returns an error response when a handler fails with Unavailable', async () => {
      client.send(ask.api, 1, { name: 'forwarded' })
      ask.calls[0]!.reject(new Unavailable(7, 'nobody leads'))
      await settle()
      fixture.clock.endTurn()
      const { body } = client.answer(ask.api, 1)
      assert.deepEqual(body, { errorCode: 7, name: 'nobody leads' })
      assert.equal(client.connection.isDestroyed, false)
      assert.equal(fixture.logger.lines.length, 0)
    })

    it('forgets a handler whose connection has gone', async () => {
      const before = fixture.server.memory.usedBytes
      client.send(ask.api, 0, { name: 'late' })
      client.connection.finish(new Error('reset'))
      ask.calls[0]!.resolve()
      await settle()
      fixture.clock.endTurn()
      assert.equal(client.connection.writes, 0)
      assert.equal(fixture.server.memory.usedBytes, before)
      assert.equal(fixture.server.probe.inFlight, 0)
      assert.equal(fixture.closedBy('broken'), 1)
    })

    it('wrong UTF-8, counts beyond the end and a million tagged fields', () => {
      const cases: [string, Buffer][] = []
      const name = frame(ask.api, 0, 1, { name: 'abc' })
      name[name.length - 1] = 0xff
      cases.push(['UTF-8', name])
      const topics = frame(produce, 9, 1, { ...produceRequest(1), topicData: [] })
      topics[topics.length - 2] = 0x7f
      cases.push(['count', topics])
      const tags = Buffer.concat([
        frame(ask.api, 1, 1, { name: 'abc' }).subarray(0, -1),
        Buffer.from('c0843d', 'hex'),
        ...Array.from({ length: 1000 }, (_, i) =>
          i < 128 ? Buffer.of(i, 0) : Buffer.of((i & 0x7f) | 0x80, i >> 7, 0),
        ),
      ])
      tags.writeInt32BE(tags.length - 4, 0)
      cases.push(['tags', tags])
      for (const [what, bytes] of cases) {
        client = fixture.client()
        client.connection.send(bytes)
        assert.equal(client.connection.isDestroyed, true, what)
        assert.match(lastLine()!.message, /malformed/)
      }
    })
  })

  describe('a closed socket', () => {
    const limitRate = () => {
      const limits = new Map([['producer_byte_rate', 20]])
      fixture.server.quotas.set(new QuotaTable([[quotaKey({ 'client-id': null }), limits]]))
    }
    const numbered = (timestampMs: number, compression: 'none' | 'gzip', acks: number) => {
      const records = encodeBatch([{ timestampMs, key: null, value: null }], { compression })
      const topicData = [{ name: 'orders', partitionData: [{ index: 0, records }] }]
      return frame(produce, 9, timestampMs, { ...produceRequest(acks), topicData })
    }

    // TLS reads ahead, so its close event can arrive while the connection is paused.
    it('loses no request that has arrived whole, whatever that request waits for', async () => {
      const kind = fc.constantFrom('none', 'gzip', 'replicated', 'slow', 'fetch')
      const kinds = fc.array(kind, { maxLength: 20 })
      const property = fc.property(kinds, fc.boolean(), async (all, hasQuota) => {
        await prepare({ unansweredMax: 3 })
        Object.assign(partition(), { rules: { compressionType: 'producer', maxMessageBytes: 1e6 } })
        if (hasQuota) limitRate()
        const frames = all.map((one, at) => {
          if (one === 'slow') return whole('slow')
          if (one === 'fetch') return frame(fetch, 4, at, fetchRequest(500))
          return one === 'replicated' ? numbered(at, 'none', -1) : numbered(at, one, 0)
        })
        client.connection.send(Buffer.concat([...frames, whole().subarray(0, 9)]))
        client.connection.finish()
        const { writes } = client.connection
        for (let round = 0; round < 100 && fixture.server.connectionCount > 0; round++) {
          ask.calls.shift()?.resolve()
          fixture.jobs.pop()?.()
          partition().commit()
          await settle()
          fixture.clock.advance(10_000)
        }
        assert.deepEqual(
          partition().batches.map((batch) => [...decodeBatch(batch)][0]!.timestampMs),
          all.flatMap((one, at) => (one === 'slow' || one === 'fetch' ? [] : [at])),
        )
        const { connectionCount, probe } = fixture.server
        assert.deepEqual([connectionCount, probe.inFlight, fixture.closedBy('client')], [0, 0, 1])
        assert.equal(client.connection.writes, writes)
      })
      await fc.assert(property, { numRuns: 100 })
    })

    it('does not evade its quota, or delay a stop', async () => {
      limitRate()
      client.connection.send(Buffer.concat(Array(10).fill(numbered(0, 'none', 0))))
      client.connection.finish()
      fixture.clock.advance(100)
      assert.deepEqual([partition().batches.length, fixture.server.connectionCount], [2, 1])
      const closed = fixture.server.close()
      await settle()
      fixture.clock.endTurn()
      await closed
      assert.deepEqual([fixture.server.memory.usedBytes, fixture.clock.timerCount], [0, 0])
    })

    for (const [name, request] of Object.entries({
      'a delayed Produce': () => numbered(0, 'none', -1),
      'a delayed Fetch': () => frame(fetch, 4, 0, fetchRequest(60_000)),
      'a handler that has not returned': () => whole('never'),
    })) {
      it(`is not kept in memory by ${name}`, async () => {
        const sendAndClose = ({ connection }: Client) => {
          connection.send(request())
          connection.finish()
          return [collectionOf(connection), collectionOf(connection.handler!)]
        }
        const checks = sendAndClose(fixture.client())
        fixture.clock.endTurn()
        for (const isCollected of checks) assert.ok(await isCollected())
      })
    }
  })

  describe('clients at the wrong node', () => {
    it('get an error immediately, and are logged once in ten seconds', () => {
      fixture.data.topic('orders')!.partitions[0] = undefined
      client.send(fetch, 12, fetchRequest(0))
      client.send(fetch, 12, fetchRequest(0))
      const lines = fixture.logger.lines.filter(
        ({ fields }) => fields?.['event'] === 'request.misdirected',
      )
      assert.equal(lines.length, 1)
      const { remote } = client.connection
      const fields = { remote, apiKey: 1, error: 'NOT_LEADER_OR_FOLLOWER', leftOut: 0 }
      const event = 'request.misdirected'
      assert.deepEqual([lines[0]!.level, lines[0]!.fields], ['info', { event, ...fields }])
      assert.equal(fixture.server.probe.apis[1]!.errors.get(6), 2)
    })
  })

  describe('counters', () => {
    it('counts requests, errors, sizes, connections and client software', () => {
      const { probe } = fixture.server
      const version = { clientSoftwareName: 'odradek-test', clientSoftwareVersion: '1.2' }
      client.send(apiVersions, 3, version)
      client.send(fetch, 4, { ...fetchRequest(0), topics: [{ topic: 'x', partitions: [] }] })
      client.send(fetch, 4, fetchRequest(0, 5))
      assert.equal(probe.apis[1]!.succeeded, 1)
      assert.equal(probe.apis[1]!.failed, 1)
      assert.equal(probe.apis[1]!.errors.get(1), 1)
      assert.equal(probe.apis[1]!.requestBytes.sum > 50, true)
      assert.equal(probe.softwareConnections.get('odradek-test 1.2'), 1)
      assert.equal(probe.openConnections.get('PLAINTEXT'), 1)
      client.connection.finish()
      assert.equal(probe.softwareConnections.size, 0)
      assert.equal(probe.openConnections.get('PLAINTEXT'), 0)
      assert.equal(fixture.closedBy('client'), 1)
    })
  })

  describe('stop', () => {
    it('completes delayed fetches, sends responses and closes all connections', async () => {
      const idle = fixture.client()
      client.send(fetch, 4, fetchRequest(60_000))
      const slow = fixture.client()
      slow.send(ask.api, 0, { name: 'slow' })
      const closed = fixture.server.close()
      await settle()
      fixture.clock.endTurn()
      assert.equal(fixture.network.isListening, false)
      assert.deepEqual(client.correlationIds(), [0])
      assert.equal(client.connection.isEnded, true)
      assert.equal(idle.connection.isEnded, true)
      assert.equal(slow.connection.isEnded, false)
      ask.calls[0]!.resolve()
      await settle()
      fixture.clock.endTurn()
      assert.deepEqual(slow.correlationIds(), [0])
      for (const each of [idle, client, slow]) each.connection.finish()
      await closed
      assert.equal(fixture.server.memory.usedBytes, 0)
      assert.equal(fixture.clock.timerCount, 0)
    })

    it('forcibly closes connections that do not drain', async () => {
      client.send(ask.api, 0, { name: 'never' })
      const closed = fixture.server.close()
      await settle()
      fixture.clock.advance(5001)
      assert.equal(client.connection.isDestroyed, true)
      client.connection.finish()
      await closed
      assert.equal(fixture.clock.timerCount, 0)
    })
  })
})
