/** Promotes while a node of the source is down, which hides records and groups from clients. */
import assert from 'node:assert/strict'
import { until } from '../../base/testing/until.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { assertSame, HURRY, Party, textRecords, WAIT } from './party.ts'

const properties = { 'offsets.topic.num.partitions': '6', 'offsets.topic.replication.factor': '1' }

describe('chaos-tests/mirror: a source with a node that is down', function () {
  this.timeout(300_000)
  this.bail(true)
  let brokers: ServerGroup
  let nodes: ServerGroup
  let source: Party
  let here: Party

  async function whileDown(work: () => Promise<void>): Promise<void> {
    await brokers.nodes[2]!.stop()
    const isOut = async () => {
      const { topics } = await source.cluster.metadata(['orders'])
      return topics[0]!.partitions[0]!.isrNodes.length === 2
    }
    await until('the node has left the ISR', isOut, WAIT)
    await work()
    await brokers.nodes[2]!.start()
    await waitUntilInSync(source.cluster, null, WAIT.timeoutMs)
  }

  before(async () => {
    brokers = await ServerGroup.start({ peer: 'odradek', count: 3, properties })
    nodes = await ServerGroup.start({ peer: 'odradek', count: 1 })
    source = new Party(brokers.bootstrap)
    here = new Party(nodes.bootstrap)
    await source.create('orders', 1, { 'min.insync.replicas': 3 })
    await source.send('orders', textRecords(20))
    await here.must('mirror', 'create', source.bootstrap, '--yes')
  })

  after(async () => {
    await Promise.all([source, here].map((party) => party?.cluster.close()))
    await Promise.all([brokers?.remove(), nodes?.remove()])
  })

  it('waits for acknowledged records above the high watermark', () =>
    whileDown(async () => {
      await new Producer(source.cluster, { acks: 1 }).send('orders', textRecords(5))
      const { code, output } = await here.run('mirror', 'promote', ...HURRY, '--wait', '2s')
      assert.deepEqual([code, /not replicated in orders-0/.test(output)], [5, true], output)
    }))

  it('leaves no group behind whose coordinator is down', async () => {
    for (let at = 0; at < 12; at++) await source.commit(`group-${at}`, 'orders', [at])
    await whileDown(async () => {
      const { output } = await here.run('mirror', 'promote', ...HURRY, '--timeout', '5000')
      assert.match(output, /__consumer_offsets-\d has no leader/)
    })
    await here.must('mirror', 'promote', ...HURRY)
    await assertSame(source, here, ['orders'])
    assert.equal((await here.positions('orders')).length, 12)
  })
})
