import assert from 'node:assert/strict'
import {
  type QuotaEntity,
  type QuotaName,
  QuotaTable,
  quotaKey,
} from '../../base/security/quotas.ts'
import { produce as produceApi } from '../api/00-produce.ts'
import { apiVersions as apiVersionsApi } from '../api/18-api-versions.ts'
import type { Api } from '../api/define.ts'
import { batchOf, type Client, Fixture, frame } from './testing/fixture.ts'

const produce = produceApi as unknown as Api
const apiVersions = apiVersionsApi as unknown as Api

const EVERY_CLIENT = { 'client-id': null }
/** The allowed burst, in seconds of quota. */
const BURST_S = 10

/** A request of about `kilobytes`. */
const records = (kilobytes: number, acks = 1) => ({
  transactionalId: null,
  acks,
  timeoutMs: 1000,
  topicData: [{ name: 'orders', partitionData: [{ index: 0, records: batchOf(kilobytes, 1000) }] }],
})

const reading = (offset = 0, maxWaitMs = 0, session = { id: 0, epoch: -1 }) => ({
  replicaId: -1,
  maxWaitMs,
  minBytes: 1,
  maxBytes: 1e7,
  isolationLevel: 0,
  sessionId: session.id,
  sessionEpoch: session.epoch,
  topics: [
    {
      topic: 'orders',
      partitions: [{ partition: 0, fetchOffset: offset, partitionMaxBytes: 1e6 }],
    },
  ],
  forgottenTopicsData: [],
  rackId: '',
})

describe('kafka/server/quotas', () => {
  let fixture: Fixture
  let client: Client

  beforeEach(async () => {
    fixture = new Fixture()
    fixture.data.add('orders', 1)
    await fixture.start()
    client = fixture.client()
  })

  const partition = () => fixture.data.topic('orders')!.partitions[0]!
  const limit = (entity: QuotaEntity, limits: Partial<Record<QuotaName, number>>) => {
    const table = new QuotaTable([[quotaKey(entity), new Map(Object.entries(limits))]])
    fixture.server.quotas.set(table)
  }
  const send = (from: Client, kilobytes: number) => {
    from.send(produce, 9, records(kilobytes))
    partition().commit()
    fixture.clock.endTurn()
    return (from.answer(produce, 9).body as { throttleTimeMs: number }).throttleTimeMs
  }

  it('responds immediately with a throttle time, and mutes the connection for it', () => {
    limit(EVERY_CLIENT, { producer_byte_rate: 10_000 })
    assert.equal(send(client, 90), 0)
    const waitMs = send(client, 20)
    assert.ok(waitMs > 1000 && waitMs < 2000, `${waitMs}`)
    assert.equal(client.connection.isPaused, true)

    client.send(produce, 9, records(1))
    assert.equal(partition().logEndOffset, 110, 'what was on its way waits too')
    fixture.clock.advance(waitMs - 1)
    assert.equal(partition().logEndOffset, 110)
    fixture.clock.advance(1)
    assert.equal(partition().logEndOffset, 111)
    partition().commit()
    fixture.clock.endTurn()
    const { succeeded, seconds } = fixture.server.probe.apis[produce.key]!
    assert.deepEqual([succeeded, seconds.sum], [3, 0], 'the throttle time is not latency')
  })

  it('closes a connection as idle although its throttle time has not ended', async () => {
    fixture = new Fixture({ idleMs: 5000 })
    fixture.data.add('orders', 1)
    await fixture.start()
    limit(EVERY_CLIENT, { producer_byte_rate: 1000 })
    client = fixture.client()
    assert.ok(send(client, 90) > 60_000)
    fixture.clock.advance(30_000)
    assert.equal(client.connection.isDestroyed, true)
  })

  it('lets a well-behaved client produce at its quota', () => {
    limit(EVERY_CLIENT, { producer_byte_rate: 100_000 })
    const startMs = fixture.clock.monotonicMs()
    let kilobytes = 0
    while (fixture.clock.monotonicMs() - startMs < 60_000) {
      kilobytes += 50
      fixture.clock.advance(Math.max(1, send(client, 50)))
    }
    const expected = 100 * (60 + BURST_S)
    assert.ok(Math.abs(kilobytes - expected) < expected * 0.05, `${kilobytes}`)
    assert.ok(Math.abs(fixture.server.quotas.throttledSeconds.produce - 60) < 2)
  })

  it('also throttles producers with acks=0', () => {
    limit(EVERY_CLIENT, { producer_byte_rate: 1000 })
    client.send(produce, 9, records(20, 0))
    assert.equal(client.connection.isPaused, true)
    client.send(produce, 9, records(20, 0))
    assert.equal(partition().logEndOffset, 20)
  })

  it('shares the quota of a client id among its connections, until it goes', () => {
    limit(EVERY_CLIENT, { producer_byte_rate: 10_000 })
    const other = fixture.client()
    assert.equal(send(client, 90), 0)
    assert.ok(send(other, 20) > 0)
    fixture.server.quotas.set(new QuotaTable([]))
    assert.equal(send(client, 500), 0)
    limit({ user: 'ANONYMOUS' }, { producer_byte_rate: 1000 })
    assert.ok(send(client, 50) > 0, 'nobody has logged in: that is a user too')
  })

  it('does not let a client that waits keep memory which others need', async () => {
    fixture = new Fixture({ memoryBytes: 300_000, stallMs: 3000 })
    fixture.data.add('orders', 1)
    await fixture.start()
    client = fixture.client()
    limit(EVERY_CLIENT, { producer_byte_rate: 1000 })
    const frames = [60, 250].map((kilobytes) => frame(produce, 9, 1, records(kilobytes)))
    client.connection.send(Buffer.concat(frames))
    partition().commit()
    const others = [fixture.client(), fixture.client()]
    for (const { connection } of others) connection.send(frames[1]!.subarray(0, 40_000))
    assert.deepEqual(
      others.map(({ connection }) => connection.isPaused),
      [false, true],
    )
    for (let at = 40_000; at < 40_006; at++) {
      fixture.clock.advance(1000)
      others[0]!.connection.send(frames[1]!.subarray(at, at + 1))
    }
    assert.equal(client.connection.isDestroyed, true)
    client.connection.finish()
    fixture.clock.endTurn()
    assert.equal(others[1]!.connection.isPaused, false)
  })

  it('keeps the debt of throttled clients when there are many clients', () => {
    limit({ user: null, 'client-id': null }, { producer_byte_rate: 1000 })
    assert.ok(send(client, 50) > 0)
    const { quotas } = fixture.server
    const before = quotas.generation
    for (let i = 0; quotas.generation === before; i++) {
      const id = Buffer.from(`client-${i}`)
      const header = { clientIdStart: 0, clientIdEnd: id.length }
      quotas.accountOf('User:a', header, id, undefined)
    }
    assert.ok(send(fixture.client(), 1) > 30_000)
  })

  it('returns an empty response to a throttled fetch, and keeps the session', () => {
    partition().store(batchOf(50, 1000))
    partition().commit()
    limit(EVERY_CLIENT, { consumer_byte_rate: 6000 })
    const first = client.fetch(12, reading(0, 0, { id: 0, epoch: 0 }))
    assert.ok(first.throttleTimeMs === 0 && first.sessionId !== 0)
    const session = (epoch: number) => ({ id: first.sessionId!, epoch })
    const second = client.fetch(12, reading(0, 0, session(1)))
    assert.ok(second.throttleTimeMs! > 6000 && second.throttleTimeMs! < 8000)
    assert.deepEqual(second.responses, [])
    assert.deepEqual([second.errorCode, second.sessionId], [0, first.sessionId])

    client.send(produceApi as unknown as Api, 9, records(1))
    assert.equal(partition().logEndOffset, 50, 'it is not read')
    // The response has grown by one record, so wait a little longer.
    fixture.clock.advance(second.throttleTimeMs! + 1000)
    partition().commit()
    fixture.clock.endTurn()
    client.connection.answers()
    const third = client.fetch(12, reading(0, 0, session(2)))
    assert.equal(third.throttleTimeMs, 0)
    assert.equal([...third.responses!].length, 1)
  })

  it('charges a fetch for the bytes that it returns, and not for its limit', () => {
    for (let i = 0; i < 2; i++) partition().store(batchOf(510, 1000))
    partition().commit()
    limit(EVERY_CLIENT, { consumer_byte_rate: 300_000 })
    let served = 0
    while (served < 9 && client.fetch(12, reading()).throttleTimeMs === 0) served++
    assert.equal(served, 4)
  })

  it('throttles by request time, for at most one second', async () => {
    const features = () => {
      fixture.clock.spend(400)
      return { supported: [], finalizedEpoch: 1, finalized: [] }
    }
    fixture = new Fixture({}, undefined, { cluster: { features } })
    await fixture.start()
    client = fixture.client()
    limit(EVERY_CLIENT, { request_percentage: 10 })
    const ask = () => {
      client.send(apiVersions, 3, { clientSoftwareName: 'test', clientSoftwareVersion: '1' })
      return (client.answer(apiVersions, 3).body as { throttleTimeMs: number }).throttleTimeMs
    }
    const waits = [ask(), ask(), ask(), ask()]
    assert.deepEqual(waits.slice(0, 3), [0, 0, 0])
    assert.ok(waits[3]! > 0, `${waits}`)
    assert.equal(client.connection.isPaused, true)
    fixture.clock.advance(1000)
    assert.equal(client.connection.isPaused, false)
    assert.ok(ask() <= 1000)
  })

  it('limits the connection rate of an address, and rejects the excess after 1 s', async () => {
    limit({ ip: null }, { connection_creation_rate: 2 })
    const dial = (address: string) => fixture.network.dial(address)
    const first = Array.from({ length: 20 }, () => dial('10.0.0.1'))
    assert.ok(first.every(({ isPaused }) => !isPaused))
    const refused = dial('10.0.0.1')
    assert.equal(dial('10.0.0.2').isPaused, false)
    assert.deepEqual([refused.isPaused, refused.isDestroyed], [true, false])
    fixture.clock.advance(500)
    assert.equal(refused.isDestroyed, true)
    assert.equal(dial('10.0.0.1').isPaused, false, 'a refused one does not count')
    assert.equal(fixture.server.quotas.throttledSeconds.connection, 0.5)

    const late = dial('10.0.0.1')
    void fixture.server.close()
    await new Promise(setImmediate)
    assert.equal(late.isDestroyed, true)
  })

  it('delays new connections when the broker-wide connection rate is exceeded', async () => {
    const { counts, options } = fixture.server
    counts.set({ ...options, connectionsPerSecondMax: 10 })
    for (let i = 0; i < 100; i++) client = fixture.client(`10.0.0.${i}`)
    assert.equal(send(client, 1), 0)
    const later = [fixture.client(), fixture.client()]
    for (const one of later) one.send(produce, 9, records(1))
    const received = () => partition().logEndOffset - 1
    assert.equal(received(), 0)
    fixture.clock.advance(100)
    assert.equal(received(), 1)
    fixture.clock.advance(100)
    assert.equal(received(), 2)
  })

  it('applies changed connection limits', () => {
    const { counts, options } = fixture.server
    const connectionsOfAddressMax = new Map([['10.0.0.1', 1]])
    counts.set({ ...options, connectionsPerAddressMax: 2, connectionsOfAddressMax })
    const dial = (address: string) => fixture.network.dial(address).isDestroyed
    assert.deepEqual([dial('10.0.0.1'), dial('10.0.0.1')], [false, true])
    assert.deepEqual([dial('10.0.0.2'), dial('10.0.0.2'), dial('10.0.0.2')], [false, false, true])
    counts.set({ ...options, connectionsMax: 5 })
    assert.deepEqual([dial('10.0.0.1'), dial('10.0.0.1')], [false, true])
  })

  it('delays the TLS handshake by the creation rate of its listener', async () => {
    const { server, network, clock } = fixture
    const slow = { ...server.options, connectionsPerSecondMax: 1 }
    server.counts.set(server.options, new Map([['SSL', slow]]))
    await server.listen('SSL', '127.0.0.1', 9094, { isEncrypted: true, mechanisms: [] })
    let started = 0
    const peer = { remote: '10.0.0.1:1', remoteAddress: '10.0.0.1', destroy: assert.fail }
    const burst = server.options.quotas.burstMs / 1000
    const releases = Array.from({ length: burst + 2 }, () =>
      network.options!.beforeHandshake!({ ...peer, startHandshake: () => started++ }),
    )
    assert.equal(started, burst)
    clock.advance(1000)
    assert.equal(started, burst + 1)
    for (const release of releases) release()
    clock.advance(1000)
    assert.equal(started, burst + 1, 'a connection that has closed is not started')
  })

  it('reads again when the node stops, so that the connection can end', async () => {
    limit(EVERY_CLIENT, { producer_byte_rate: 1000 })
    send(client, 50)
    void fixture.server.close()
    await new Promise(setImmediate)
    fixture.clock.endTurn()
    assert.equal(client.connection.isPaused, false)
    assert.equal(client.connection.isEnded, true)
    client.connection.finish()
    assert.equal(fixture.clock.timerCount, 0)
  })
})
