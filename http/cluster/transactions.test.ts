import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { alterShareGroupOffsets } from '../../kafka/api/91-alter-share-group-offsets.ts'
import { RESOURCE } from '../../kafka/metadata/image/image.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { AppendOutcome } from '../../storage/log/write/append-outcome.ts'
import { hangingTransaction } from '../health/hanging-transaction.ts'
import type { ApiClient } from '../testing/api-client.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'

describe('http/cluster/transactions', () => {
  let cluster: ApiCluster
  let api: ApiClient
  let client: Cluster
  let producer: TransactionalProducer

  const begin = async () => {
    producer.begin()
    const records = ['a', 'b', 'c'].map((value) => ({ value: Buffer.from(value) }))
    await producer.send('t', records)
  }
  const open = async () => (await api.call('transactions', {})).items[0]!

  async function commit(group: string, offset: number): Promise<void> {
    const member = new GroupMember(client, { group, topics: ['t'] })
    await member.join()
    await member.commit([{ topic: 't', partition: 0, offset }])
    await member.close()
  }

  async function startQueue(groupId: string, value: string, startOffset: number): Promise<void> {
    const configs = [{ name: 'share.isolation.level', configOperation: 0, value }]
    const resources = [{ resourceType: RESOURCE.group, resourceName: groupId, configs }]
    await client.request(1, incrementalAlterConfigs, { resources, validateOnly: false })
    const topics = [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset }] }]
    await until(`${groupId} has a start offset`, async () => {
      const { responses } = await client.request(1, alterShareGroupOffsets, { groupId, topics })
      return [...responses].some(({ partitions }) => [...partitions][0]?.errorCode === 0)
    })
  }

  // Offsets 0 to 2 are committed, 4 to 6 are aborted, and 8 to 10 are open.
  before(async () => {
    cluster = await startApiCluster(1, {
      'group.initial.rebalance.delay.ms': '0',
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
    })
    api = cluster.nodes[0]!.api
    client = cluster.client()
    await api.call('createTopic', { topic: 't', partitionCount: 1 })
    producer = new TransactionalProducer(client, { transactionalId: 'tx' })
    await producer.open()
    for (const end of ['commit', 'abort'] as const) {
      await begin()
      await producer[end]()
    }
    await begin()
    await commit('behind', 2)
    await commit('waiting', 3)
    await commit('uncommitted', 9)
    await startQueue('jobs', 'read_committed', 3)
    await startQueue('eager-jobs', 'read_uncommitted', 8)
  })
  after(() => cluster.stop())

  it('lists the groups and queues that have nothing to read before a transaction', async () => {
    assert.deepEqual((await open()).blockedGroups, ['jobs', 'waiting'])
  })

  it('counts the lag of a group that reads inside an open transaction', async () => {
    assert.equal((await api.call('group', { group: 'uncommitted' })).lag, '2')
  })

  it('shows a command that names this cluster, also for a queue', async () => {
    const { address } = (await api.call('overview', {})).nodes[0]!
    const reset = await api.call('resetOffsets', { group: 'jobs', to: 'earliest', dryRun: true })
    assert.equal(reset.command, `odradek group reset jobs --to beginning -b ${address}`)
  })

  it('does not abort a transaction that began after the previewed one', async () => {
    const selected = async () => {
      const { producerId, startedAtMs } = await open()
      return { producerId, startedAtMs: startedAtMs! }
    }
    const previewed = await selected()
    await api.call('abortTransaction', { ...previewed, dryRun: true })
    await producer.commit()
    await begin()
    await assert.rejects(api.call('abortTransaction', previewed), { status: 409 })
    await producer.commit()
    await begin()
    await api.call('abortTransaction', await selected())
    await assert.rejects(producer.commit())
  })

  it('calls only a transaction without a coordinator hanging, and logs each abort', async () => {
    await api.call('createTopic', { topic: 'u', partitionCount: 1 })
    const replica = () => cluster.nodes[0]!.node.partitions.find('u', 0)
    await until('the partition has a leader', () => replica()?.isLeader === true)
    // No client can cause this: the batch belongs to a transaction that no coordinator knows.
    const writer = { producerId: 999, producerEpoch: 0, baseSequence: 0, isTransactional: true }
    const batch = encodeBatch([{ timestampMs: 0, key: null, value: Buffer.alloc(1) }], writer)
    replica()!.writes.appendAsCoordinator(batch, new AppendOutcome())
    producer = new TransactionalProducer(client, { transactionalId: 'other' })
    await producer.open()
    await begin()
    const { items } = await api.call('transactions', {})
    const kinds = items.map(({ transactionalId, partitions: [place] }) => {
      const texts = { endOffset: 0, durationMs: 0, evidence: '', action: '' }
      const stall = { ...place!, offset: Number(place!.firstOffset), ...texts }
      return [String(transactionalId), hangingTransaction(stall, items).kind]
    })
    assert.deepEqual(Object.fromEntries(kinds), {
      other: 'last-stable-offset-stuck',
      null: 'hanging-transaction',
    })
    for (const { producerId } of items) await api.call('abortTransaction', { producerId })
    const { events } = await api.call('timeline', { categories: ['admin'] })
    const aborted = events.filter(({ event }) => event === 'transaction.aborted')
    const names = aborted.map(({ subject }) => subject.transactionalId ?? subject.topic)
    assert.deepEqual(names.filter((name) => name !== 'tx').sort(), ['other', 'u'])
  })
})
