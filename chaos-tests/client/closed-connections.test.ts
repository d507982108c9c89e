/** A request that waits must not keep its closed connection in memory. */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { collectionOf } from '../../base/testing/retained-bytes.ts'
import { until } from '../../base/testing/until.ts'
import { NONE } from '../../base/wire/errors.ts'
import { fetch } from '../../base/wire/messages/01-fetch.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { findCoordinator } from '../../base/wire/messages/10-find-coordinator.ts'
import { joinGroup } from '../../base/wire/messages/11-join-group.ts'
import { shareFetch } from '../../base/wire/messages/78-share-fetch.ts'
import { KafkaConnection } from '../../kafka/server/connection.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'

const LONG_MS = 120_000
const { onClose } = KafkaConnection.prototype

describe('a closed connection', () => {
  let cluster: TestCluster
  let control: BrokerConnection
  let topicId: string

  function connect(): Promise<BrokerConnection> {
    const port = Number(cluster.bootstrap.split(':')[1])
    const options = { host: '127.0.0.1', port, clientId: 'test', timeoutMs: 10_000 }
    return BrokerConnection.connect({ network: realNetwork, clock: realClock }, options)
  }

  function join(connection: BrokerConnection): Promise<{ errorCode: number }> {
    const protocols = [{ name: 'range', metadata: Buffer.alloc(0) }]
    const timeouts = { sessionTimeoutMs: LONG_MS, rebalanceTimeoutMs: LONG_MS }
    const body = { groupId: 'g', memberId: '', protocolType: 'test', protocols, ...timeouts }
    return connection.request(joinGroup, body, LONG_MS, 3)
  }

  const WAITS: Record<string, (connection: BrokerConnection) => Promise<unknown>> = {
    // The group waits for its first member, which never joins again.
    JoinGroup: join,
    Fetch(connection) {
      const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }]
      const topics = [{ topic: 't', partitions }]
      const body = { maxWaitMs: LONG_MS, minBytes: 1, isolationLevel: 0, topics }
      return connection.request(fetch, body, LONG_MS, 11)
    },
    ShareFetch(connection) {
      const member = { groupId: 's', memberId: 'AAAAAAAAAAAAAAAAAAAAAQ', shareSessionEpoch: 0 }
      const limits = { maxWaitMs: LONG_MS, minBytes: 1, maxRecords: 1, batchSize: 1 }
      const topics = [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }]
      const body = { ...member, ...limits, topics, forgottenTopicsData: [] }
      return connection.request(shareFetch, body, LONG_MS)
    },
  }

  before(async () => {
    cluster = await startCluster({ nodes: 1, topics: [{ name: 't', partitions: 1 }] })
    control = await connect()
    const { topics } = await control.request(metadata, { topics: [{ name: 't' }] }, LONG_MS)
    topicId = [...topics][0]!.topicId
    await until('the first member has joined', async () => {
      await control.request(findCoordinator, { key: 'g' }, LONG_MS, 3)
      return (await join(control)).errorCode === NONE
    })
  })

  after(async () => {
    KafkaConnection.prototype.onClose = onClose
    control.close()
    await cluster.stop()
  })

  for (const [name, wait] of Object.entries(WAITS)) {
    it(`is not kept in memory by a ${name} request that waits`, async () => {
      let isCollected = async () => false
      KafkaConnection.prototype.onClose = function (error) {
        isCollected = collectionOf(this)
        onClose.call(this, error)
      }
      const connection = await connect()
      const outcome = wait(connection).then(
        (response) => JSON.stringify(response),
        () => 'no response',
      )
      await control.request(metadata, { topics: [] }, LONG_MS)
      connection.close()
      assert.equal(await outcome, 'no response')
      await until('the connection has been collected', () => isCollected())
    })
  }
})
