import assert from 'node:assert/strict'
import { crc32 } from 'node:zlib'
import { realClock } from '../../base/real/clock.ts'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import { Producer } from '../../libraries/client/producer.ts'
import type { NewRecord } from '../api/records.ts'
import { UserCluster } from '../cluster/user-cluster.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { contextOf } from '../testing/api-context.ts'
import { produceHandler } from './produce.ts'

const COUNT = 5
const KEYS = Array.from({ length: 12 }, (_, at) => `key${at}`)
const text = (data: string) => ({ encoding: 'text', data }) as const

describe('http/records/produce: the partition of a key', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1)
  })
  after(() => cluster.stop())

  const produce = (topic: string, key: string, record: Omit<NewRecord, 'key'>) =>
    cluster.nodes[0]!.api.call('produce', { topic, record: { key: text(key), ...record } })

  /** Creates a topic with keys that librdkafka has placed. */
  async function fill(topic: string, policy: string): Promise<void> {
    const settings = [{ name: 'cleanup.policy', value: policy }]
    await cluster.nodes[0]!.api.call('createTopic', { topic, partitionCount: COUNT, settings })
    const records = KEYS.map((key) => ({ key: Buffer.from(key), value: Buffer.from('row') }))
    await new Producer(cluster.client()).send(topic, records, PARTITIONERS.librdkafka)
  }

  for (const policy of ['compact', 'delete']) {
    it(`is that of the topic's producers, for rows and tombstones (${policy})`, async () => {
      await fill(policy, policy)
      for (const key of ['new', ...KEYS.slice(0, 4)]) {
        for (const value of [text('row'), null])
          assert.equal((await produce(policy, key, { value })).partition, crc32(key) % COUNT)
      }
    })
  }

  it('is not searched for after the caller has left, or beyond a time limit', async () => {
    await fill('large', 'compact')
    let elapsedMs = 0
    const clock = { ...realClock, monotonicMs: () => (elapsedMs += 3000) }
    const deps = { node: cluster.nodes[0]!.node, clock, throttles: new Map() }
    const user = { principal: 'User:ANONYMOUS', host: '127.0.0.1' }
    const context = contextOf(new UserCluster(deps, user), true)
    const remove = (declared = {}) => {
      const record = { key: text('key0'), value: null, ...declared }
      return produceHandler({ topic: 'large', record, dryRun: true }, context, undefined!)
    }
    await assert.rejects(remove(), { status: 400, message: /partitioner/ })
    assert.equal((await remove({ partitioner: 'librdkafka' })).partition, crc32('key0') % COUNT)
    const [searching, reason] = [remove(), new Error('disconnected')]
    context.abort(reason)
    await assert.rejects(searching, reason)
  })

  it('must be declared for a compacted topic whose keys disagree', async () => {
    await fill('mixed', 'compact')
    const [value, own] = [text('row'), crc32('key0') % COUNT]
    await produce('mixed', 'key0', { value, partition: (own + 1) % COUNT })
    await assert.rejects(produce('mixed', 'key0', { value }), { code: 'UNKNOWN_PARTITIONER' })
    const declared = await produce('mixed', 'key0', { value, partitioner: 'librdkafka' })
    assert.equal(declared.partition, own)
    await produce('mixed', 'key0', { value: null })
    const request = { topic: 'mixed', filter: 'value = null' }
    const { records } = await cluster.nodes[0]!.api.call('records', request)
    const partitions = records.map(({ partition }) => partition)
    assert.deepEqual(partitions.sort(), [own, (own + 1) % COUNT].sort())
    const absent = await produce('mixed', 'absent', { value: null })
    assert.deepEqual([absent.isApplied, absent.partition], [false, null])
    // The misplaced key has been deleted.
    assert.equal((await produce('mixed', 'key0', { value })).partition, own)
  })
})
