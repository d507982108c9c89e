import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { COORDINATOR_NOT_AVAILABLE } from '../../../base/wire/errors.ts'
import { deleteTopics } from '../../../base/wire/messages/20-delete-topics.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import { simNodeSettings } from '../../../kafka/config/testing/node-settings.ts'
import { abortHanging, findHanging } from '../../../libraries/client/admin/hanging.ts'
import { groupLag } from '../../../libraries/client/admin/lag.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { HangingFilter } from '../../../libraries/client/admin/types.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { GroupMember } from '../../../libraries/client/group-member.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { isTransient } from '../../../libraries/client/retry.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { Node } from '../../../node/node.ts'
import { abort } from './transaction.ts'

const IDS = [1, 2, 3, 4]
const SETTINGS = {
  'controller.quorum.voters': IDS.map((id) => `${id}@node-${id}:9093`).join(','),
  'offsets.topic.num.partitions': '4',
  'transaction.state.log.num.partitions': '4',
  'num.partitions': '1',
}

describe('cli/commands/groups/transaction', () => {
  let world: SimWorld
  let nodes: Node[]
  let cluster: Cluster
  let member: GroupMember
  const run = <T>(work: Promise<T>) => world.complete(work, 60_000)
  const send = (value: string) =>
    run(new Producer(cluster).send('t', [{ value: Buffer.from(value) }]))
  const position = (offset: number) => [{ topic: 't', partition: 0, offset, epoch: -1 }]

  beforeEach(async () => {
    world = new SimWorld(3)
    const starts = IDS.map((id) =>
      Node.start(world.host(`node-${id}`).boot(), simNodeSettings({ id }, SETTINGS), (error) => {
        throw error
      }),
    )
    nodes = await run(Promise.all(starts))
    const options = { bootstrap: ['node-1:9092'], clientId: 'test', timeoutMs: 5000 }
    cluster = new Cluster(world.host('outside').world, options)
    await send('first')
    member = new GroupMember(cluster, { group: 'g', topics: ['t'] })
    await run(member.join())
    await run(member.commit(position(1)))
  })

  afterEach(async () => {
    await run(member.close())
    await run(cluster.close())
    for (const id of IDS) world.host(`node-${id}`).kill()
  })

  async function begin(transactionalId: string): Promise<TransactionalProducer> {
    const producer = new TransactionalProducer(cluster, { transactionalId })
    await run(producer.open())
    producer.begin()
    await run(producer.send('t', [{ value: Buffer.from(transactionalId), partition: 0 }]))
    return producer
  }

  async function hanging(filter: HangingFilter = {}) {
    const search = await run(findHanging(remoteRequests(cluster), filter))
    assert.deepEqual(search.unchecked, [])
    return search.hanging
  }

  it('finds and aborts what a lost coordinator left open, and nothing else', async () => {
    const lost = await begin('lost')
    await run(lost.sendOffsets({ group: 'g', ...member.identity }, position(99)))
    assert.deepEqual(await hanging(), [])
    const topics = [{ name: '__transaction_state', topicId: ZERO_UUID }]
    await run(cluster.request(undefined, deleteTopics, { topics, topicNames: [], timeoutMs: 5000 }))
    await world.runFor(1000)
    assert.equal((await hanging()).length, 2)

    const live = await begin('live')
    const found = await hanging()
    assert.deepEqual(found.map(({ topic }) => topic).sort(), ['__consumer_offsets', 't'])
    assert.equal((await hanging({ topic: 't', partition: 0, startOffset: 1 })).length, 1)
    assert.deepEqual(await hanging({ topic: 't', partition: 0, startOffset: 2 }), [])
    for (const one of found) await run(abortHanging(remoteRequests(cluster), one))
    assert.deepEqual(await hanging(), [])

    await run(live.commit())
    await world.runFor(500)
    const consumer = new Fetcher(cluster, { startAt: 'earliest', isolation: 'committed' })
    await run(consumer.assign([{ topic: 't', partition: 0 }]))
    const values = (await run(consumer.poll())).map(({ value }) => String(value))
    assert.deepEqual(values, ['first', 'live'])
    const coordinator = await run(new CoordinatorLink(cluster, 'g').connection())
    const stable = { requireStable: true, timeoutMs: 1000 }
    const [offsets] = await run(fetchCommitted(coordinator, 'g', null, stable))
    assert.equal(offsets?.partitions[0]?.committedOffset, 1)
  })

  it('does not call a transaction hanging while its coordinator is unavailable', async () => {
    await begin('live')
    // An unavailable coordinator lists nothing and reports no error for the list.
    for (const { transactions } of nodes) {
      const describeIds = transactions.describe.bind(transactions)
      transactions.snapshot = function* () {}
      transactions.unfinished = function* () {}
      transactions.describe = async (...args) => ({
        transactionStates: (await describeIds(...args)).transactionStates.map((state) => {
          return { ...state, errorCode: COORDINATOR_NOT_AVAILABLE }
        }),
      })
    }
    await assert.rejects(hanging(), isTransient)
  })

  it('aborts by ID a transaction that a stale coordinator believes to be complete', async () => {
    await begin('stale')
    await begin('live')
    for (const { transactions } of nodes) {
      const describeIds = transactions.describe.bind(transactions)
      transactions.describe = async (...args) => ({
        transactionStates: (await describeIds(...args)).transactionStates.map((state) =>
          state.transactionalId === 'stale'
            ? { ...state, transactionState: 'CompleteCommit', topics: [] }
            : state,
        ),
      })
    }
    assert.deepEqual(
      (await hanging()).map(({ transactionalId }) => transactionalId),
      ['stale'],
    )
    await run(abort(cluster, 'stale', true))
    assert.deepEqual(await hanging(), [])
  })

  it('does not abort a transaction that began while it asked for confirmation', async () => {
    const producer = await begin('busy')
    let isFirst = true
    for (const { transactions } of nodes) {
      const describeIds = transactions.describe.bind(transactions)
      transactions.describe = async (...args) => {
        const described = await describeIds(...args)
        if (!isFirst) return described
        isFirst = false
        await producer.commit()
        producer.begin()
        await producer.send('t', [{ value: Buffer.from('next'), partition: 0 }])
        return described
      }
    }
    // The producer's requests would queue behind the delayed one on a shared connection.
    const operator = new Cluster(world.host('operator').world, cluster.options)
    await assert.rejects(run(abort(operator, 'busy', true)), /has ended in the meantime/)
    await run(operator.close())
    await run(producer.commit())
  })

  it('group describe counts neither markers nor aborted records as lag', async () => {
    const lag = async () => (await run(groupLag(cluster, 'g', [])))[0]?.lag
    await run((await begin('a')).commit())
    await run((await begin('b')).abort())
    await world.runFor(500)
    assert.equal(await lag(), 1)
    await run(member.commit(position(2)))
    assert.equal(await lag(), 0)
    await send('last')
    assert.equal(await lag(), 1)
  })
})
