/** Moves a generated history from one real node to another and back, with the commands. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { metric, page } from '../../tools/rig/nodes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { assertSame, HURRY, Party, textRecords } from './party.ts'

const properties = {
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '1',
}

describe('chaos-tests/mirror: between two Odradek clusters', function () {
  this.timeout(180_000)
  this.bail(true)
  const random = new SimRandom(1)
  let groups: ServerGroup[] = []
  let source: Party
  let here: Party

  before(async () => {
    const start = (more: Record<string, string>) =>
      ServerGroup.start({ peer: 'odradek', count: 1, properties: { ...properties, ...more } })
    groups = await Promise.all([start({ 'log.retention.ms': '-1' }), start({})])
    source = new Party(groups[0]!.bootstrap)
    here = new Party(groups[1]!.bootstrap)
  })

  after(async () => {
    await Promise.all([source, here].map((party) => party?.cluster.close()))
    await Promise.all(groups.map((group) => group.remove()))
  })

  it('copies the effective settings, and stops only a partition whose topic is gone', async () => {
    await source.create('orders', 3)
    await source.create('doomed')
    await source.generate(random, 'orders', 40)
    await source.deleteBefore('orders', 0, 7)
    await here.must('mirror', 'create', source.bootstrap, '--yes')
    assert.equal(await here.setting('orders', 'retention.ms'), '-1')
    await source.must('topic', 'delete', 'doomed', '--yes')
    await here.untilStatus(({ state }) => state === 'stopped', 'doomed')
    const { http } = groups[1]!.nodes[0]!.ports
    assert.equal(await metric(http, 'odradek_mirror_stalled_partitions'), 1)
    assert.match((await here.run('cluster', 'health')).output, /mirror-stalled/)
    await here.must('topic', 'delete', 'doomed', '--yes')
  })

  it('lets consumers read the copy, but accepts no write', async () => {
    await here.untilStatus(({ lag }) => lag === 0)
    const { http } = groups[1]!.nodes[0]!.ports
    assert.match(await page(http, '/metrics'), /^odradek_mirror_lag_records\{.*"orders"\} 0$/m)
    assert.match(await page(http, '/api/v1/cluster/mirror'), /"state":"copying"/)
    assert.deepEqual(await here.records('orders'), await source.records('orders'))
    const producer = new Producer(here.cluster, { deliveryTimeoutMs: 200 })
    await assert.rejects(producer.send('orders', textRecords(1)))
  })

  it('promotes nothing while a transaction is open', async () => {
    const writer = await source.transactional('slow')
    writer.begin()
    await writer.send('orders', textRecords(3, { partition: 2 }))
    const { code, output } = await here.run('mirror', 'promote', ...HURRY, '--wait', '0s')
    assert.equal(code, 5, output)
    assert.match(output, /open in orders-2/)
    await writer.commit()
  })

  it('keeps every offset through a restart and the promotion', async () => {
    await groups[1]!.nodes[0]!.kill()
    await source.generate(random, 'orders', 20)
    // The source deletes records that have not been copied.
    await source.deleteBefore('orders', 1, (await source.ranges('orders'))[1]!.latest - 2)
    await groups[1]!.start()
    await here.must('mirror', 'promote', ...HURRY)
    await assertSame(source, here, ['orders'])
  })

  it('keeps every offset on the way back, and does not rewind a group when repeated', async () => {
    await here.generate(random, 'orders', 40)
    await here.create('newer', 2, { 'cleanup.policy': 'compact' })
    await here.generate(random, 'newer', 10)
    await here.must('mirror', 'back', ...HURRY)
    await assertSame(source, here, ['orders', 'newer'], true)
    assert.equal(await source.setting('newer', 'cleanup.policy'), 'compact')
    await source.generate(random, 'orders', 3)
    const positions = await source.positions('orders')
    await here.must('mirror', 'back', ...HURRY)
    assert.deepEqual(await source.positions('orders'), positions)
  })
})
