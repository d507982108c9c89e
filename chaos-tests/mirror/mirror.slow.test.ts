/** Moves a generated history from one real node to another and back, with the commands. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { until } from '../../base/testing/until.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { metric, page } from '../../tools/rig/nodes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { assertSame, HURRY, Party, textRecords, WAIT } from './party.ts'

const AGE_LIMIT = 'message.timestamp.before.max.ms'
const properties = {
  'offsets.topic.num.partitions': '2',
  'transaction.state.log.num.partitions': '1',
}

describe('chaos-tests/mirror: between two Odradek clusters', function () {
  this.bail(true)
  const random = new SimRandom(SEED)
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
    await source.create('table', 1, { 'cleanup.policy': 'compact' })
    await source.create('fresh', 1, { [AGE_LIMIT]: 60_000 })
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

  it('promotes nothing while a consumer commits without joining its group', async () => {
    let isOver = false
    const commit = async () => {
      for (let offset = 0; !isOver; offset++) await source.commit('assigned', 'orders', [offset])
    }
    const committing = commit()
    const { code, output } = await here.run('mirror', 'promote', ...HURRY, '--wait', '0s')
    isOver = true
    await committing
    assert.deepEqual([code, /still committing offsets: assigned/.test(output)], [5, true], output)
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
    await alterConfigs(here.requests, { topic: 'fresh' }, { [AGE_LIMIT]: 9_000_000 })
    await until(
      'an old record is accepted',
      () =>
        here.send('fresh', textRecords(1, { timestampMs: Date.now() - 90_000 })).then(
          () => true,
          () => false,
        ),
      WAIT,
    )
    await here.send('fresh', [{ value: Buffer.alloc(5000) }])
    await alterConfigs(
      here.requests,
      { topic: 'fresh' },
      { [AGE_LIMIT]: 60_000, 'max.message.bytes': 1000 },
    )
    await here.must('group', 'delete', 'assigned', '--yes')
    const output = await here.must('mirror', 'back', ...HURRY)
    assert.match(output, /deletion of positions: assigned in orders/)
    await source.must('group', 'delete', 'assigned', '--yes')
    for (const name of [AGE_LIMIT, 'max.message.bytes', 'cleanup.policy', 'retention.ms']) {
      assert.equal(await source.setting('fresh', name), await here.setting('fresh', name))
    }
    await assertSame(source, here, ['orders', 'newer', 'fresh'], true)
    assert.equal(await source.setting('newer', 'cleanup.policy'), 'compact')
    await source.send('orders', textRecords(1))
    await source.commit(
      'billing',
      'orders',
      (await source.ranges('orders')).map((it) => it.latest),
    )
    const positions = await source.positions('orders')
    await here.commit('late', 'fresh', [1])
    await here.must('mirror', 'back', ...HURRY)
    assert.deepEqual(await source.positions('fresh'), await here.positions('fresh'))
    assert.deepEqual(await source.positions('orders'), positions)
  })

  it('does not take the offsets of an aborted transaction for compacted records', async () => {
    const keyed = (count: number) => textRecords(count).map((one) => ({ ...one, key: one.value }))
    const writer = await source.transactional('forgotten')
    writer.begin()
    await writer.send('table', keyed(4))
    await writer.abort()
    await here.send('table', keyed(10))
    assert.match((await here.run('mirror', 'status')).output, /written here since .* table-0/)
    const { code, output } = await here.run('mirror', 'back', ...HURRY, '--exclude', 'orders')
    assert.deepEqual([code, /another producer .* table-0/.test(output)], [1, true], output)
    assert.deepEqual(await source.records('table'), [])
  })
})
