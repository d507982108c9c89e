import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { simNodeSettings } from '../../../kafka/config/testing/node-settings.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { GroupMember } from '../../../libraries/client/group-member.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { Node } from '../../node.ts'
import { EventLog } from '../../timeline/event-log.ts'
import { groupFindings } from '../rules/groups.ts'
import { GroupSamples } from './groups.ts'
import { SAMPLE_MS } from './series.ts'

async function setUp() {
  const world = new SimWorld(1)
  const run = <T>(work: Promise<T>) => world.complete(work, 60_000)
  const own = world.host('node-1').boot()
  const settings = {
    'controller.quorum.voters': '1@node-1:9093',
    'offsets.topic.num.partitions': '1',
    'transaction.state.log.num.partitions': '1',
    'offsets.retention.check.interval.ms': '1000',
  }
  const node = await run(Node.start(own, simNodeSettings({ id: 1 }, settings), assert.ifError))
  const samples = new GroupSamples(node, own.clock, new EventLog(node, own.clock), groupFindings)
  const kindsAfter = async (count: number) => {
    for (let at = 0; at < count; at++) {
      await world.runFor(SAMPLE_MS)
      await run(samples.sample(Math.floor(own.clock.monotonicMs())))
    }
    return [...samples.findings()].map(({ kind }) => kind)
  }
  const options = { bootstrap: ['node-1:9092'], clientId: 'test', timeoutMs: 20_000 }
  const client = new Cluster(world.host('outside').world, options)
  const producer = new Producer(client)
  const produce = () => run(producer.send('t', [{ value: Buffer.alloc(1), partition: 0 }]))
  await produce()
  const close = () => {
    for (const host of ['outside', 'node-1']) world.host(host).kill()
  }
  return { node, samples, client, run, produce, kindsAfter, close }
}

describe('node/health/samples/groups', () => {
  it('continues the wait of a group that expires while its only member restarts', async () => {
    const { node, client, run, produce, kindsAfter, close } = await setUp()
    let kinds: string[] = []
    for (let restart = 0; restart < 4; restart++) {
      const member = new GroupMember(client, { group: 'g', topics: ['t'] })
      await run(member.join())
      await kindsAfter(1)
      await produce()
      kinds = await kindsAfter(9)
      await run(member.close())
      await kindsAfter(1)
      assert.equal(node.groups.groupSnapshot('g'), undefined)
    }
    assert.deepEqual(kinds, ['stuck-consumer'])
    assert.deepEqual(await kindsAfter(3), [])
    close()
  })

  it('judges a group on the topics that it subscribes to, also once it has stopped', async () => {
    const { samples, client, run, produce, kindsAfter, close } = await setUp()
    await run(new Producer(client).send('kept', [{ value: Buffer.alloc(1), partition: 0 }]))
    const join = async (...topics: string[]) => {
      const member = new GroupMember(client, { group: 'g', topics })
      await run(member.join())
      await run(
        member.commit(topics.map((topic) => ({ topic, partition: 0, offset: 1, epoch: -1 }))),
      )
      return member
    }
    await run((await join('kept', 't')).close())
    const member = await join('kept')
    await produce()
    assert.deepEqual(await kindsAfter(40), [])
    await produce()
    await kindsAfter(1)
    const { verdict, droppedTopics } = samples.trend('g', () => true)
    assert.deepEqual([verdict, droppedTopics], ['caught-up', ['t']])
    await run(member.close())
    assert.deepEqual(await kindsAfter(10), [])
    await join('kept', 't')
    assert.deepEqual(await kindsAfter(40), ['stuck-consumer', 'consumer-stale'])
    for (const { action } of samples.findings()) assert.doesNotMatch(action, /add consumers/i)
    close()
  })

  it('blames an open transaction for a group that has yet to commit', async () => {
    const { client, run, produce, kindsAfter, close } = await setUp()
    const producer = new TransactionalProducer(client, {
      transactionalId: 'x',
      transactionTimeoutMs: 900_000,
    })
    await run(producer.open())
    producer.begin()
    await run(producer.send('t', [{ value: Buffer.alloc(1), partition: 0 }]))
    await run(new GroupMember(client, { group: 'g', topics: ['t'] }).join())
    await kindsAfter(1)
    await produce()
    assert.deepEqual(await kindsAfter(40), ['transaction-open-for-long'])
    close()
  })
})
