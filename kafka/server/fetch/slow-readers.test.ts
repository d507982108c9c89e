/** Tests clients that request large responses and do not read them. */
import assert from 'node:assert/strict'
import { fetch as fetchApi } from '../../api/01-fetch.ts'
import type { Api } from '../../api/define.ts'
import { batchOf, type Client, Fixture } from '../testing/fixture.ts'

const fetch = fetchApi as unknown as Api
const fetchRequest = (maxWaitMs: number) => ({
  replicaId: -1,
  maxWaitMs,
  minBytes: 1,
  maxBytes: 1e7,
  isolationLevel: 0,
  topics: [
    { topic: 'orders', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1e6 }] },
  ],
})
const settle = () => new Promise(setImmediate)

describe('kafka/server and slow readers', () => {
  let fixture: Fixture
  let client: Client

  const prepare = async (options: ConstructorParameters<typeof Fixture>[0]) => {
    fixture = new Fixture(options)
    fixture.data.add('orders', 1)
    await fixture.start()
    client = fixture.client()
  }
  const partition = () => fixture.data.topic('orders')!.partitions[0]!

  it('does not let clients that stop reading starve others of memory', async () => {
    await prepare({ memoryBytes: 1024 * 1024, stallMs: 3000 })
    for (let i = 0; i < 300; i++) partition().store(batchOf(1, 2000))
    partition().commit()
    const idle = Array.from({ length: 20 }, () => fixture.client())
    for (const one of idle) {
      one.connection.isReading = false
      one.send(fetch, 4, fetchRequest(0))
    }
    assert.ok(fixture.server.memory.waiterCount > 0, 'all memory is taken')
    client.send(fetch, 4, fetchRequest(0))
    for (let second = 0; second < 15; second++) {
      fixture.clock.advance(1000)
      for (const { connection } of idle) {
        if (connection.isDestroyed && !connection.isClosed) connection.finish()
      }
    }
    assert.deepEqual(client.correlationIds(), [0])
  })

  it('keeps responses large for a consumer that arrives after many others', async () => {
    await prepare({ memoryBytes: 48 * 1024 * 1024 })
    for (let i = 0; i < 350; i++) partition().store(batchOf(1, 2000))
    partition().commit()
    for (const one of Array.from({ length: 35 }, () => fixture.client())) {
      one.connection.isReading = false
      one.send(fetch, 4, fetchRequest(0))
    }
    const before = fixture.server.probe.bytesOut
    client.send(fetch, 4, fetchRequest(0))
    assert.ok(fixture.server.probe.bytesOut - before > 2 * 65_536, 'twice the least')
  })

  it('stops reading requests while a large response is read from disk', async () => {
    await prepare({ waitingResponseBytesMax: 5000 })
    for (let i = 0; i < 8; i++) partition().store(batchOf(1, 2000))
    partition().commit()
    partition().isCold = true
    for (let i = 0; i < 4; i++) client.send(fetch, 4, fetchRequest(0))
    assert.equal(partition().coldReads.length, 1)
    for (let i = 0; i < 4; i++) {
      partition().finishReads()
      await settle()
      fixture.clock.endTurn()
    }
    assert.deepEqual(client.correlationIds(), [0, 1, 2, 3])
  })
})
