import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { UserCluster } from '../cluster/user-cluster.ts'
import { DecoderPool } from '../decoder/decoder-pool.ts'
import { RecordReader } from '../records/record-reader.ts'
import { startApiCluster } from '../testing/api-cluster.ts'
import { contextOf } from '../testing/api-context.ts'
import { FrequentKeys } from './frequent-keys.ts'

describe('http/health/frequent-keys', () => {
  it('names the most frequent keys, but only to users who may see records', async () => {
    const { nodes, client, stop } = await startApiCluster(1, {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': ANONYMOUS,
    })
    const decoder = new DecoderPool({ clock: realClock, logger: SILENT, directory: null })
    try {
      const records = ['rare', 'whale', 'whale', 'whale'].map((key) => {
        return { key: Buffer.from(key), value: null, partition: 0 }
      })
      const kafka = client()
      await createTopic(kafka, 'orders', 1, {})
      await new Producer(kafka).send('orders', records)
      const keys = new FrequentKeys(new RecordReader(decoder, new SimRandom(1)))
      const deps = { node: nodes[0]!.node, clock: realClock, throttles: new Map() }
      const describeAs = (principal: string, showsRecords: boolean) => {
        const cluster = new UserCluster(deps, { principal, host: '127.0.0.1' })
        return keys.describe('orders', 0, contextOf(cluster, showsRecords))
      }
      assert.match((await describeAs(ANONYMOUS, true))!, /^"whale" \(3 of 4.*"rare" \(1 of 4/)
      assert.equal(await describeAs(ANONYMOUS, false), undefined)
      assert.equal(await describeAs('User:ann', true), undefined)
    } finally {
      decoder.close()
      await stop()
    }
  })
})
