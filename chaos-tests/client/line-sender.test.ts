/** Tests the pace of `produce` against simulated nodes. */
import assert from 'node:assert/strict'
import { QuotaTable, quotaKey } from '../../base/security/quotas.ts'
import { decodeBatches } from '../../base/wire/batch/records.ts'
import { LineSender } from '../../cli/records/line-sender.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { FakeCluster } from '../../libraries/client/testing/brokers/fake-cluster.ts'

const LINE_BYTES = 4000

describe('the line sender of `produce`', () => {
  let fake: FakeCluster
  let cluster: Cluster
  let sender: LineSender
  let added: number

  beforeEach(async () => {
    fake = await FakeCluster.start({ orders: 1 })
    cluster = fake.client()
    const producer = new Producer(cluster, { deliveryTimeoutMs: 15_000, stopsAtFailure: true })
    sender = new LineSender(producer, 'orders', cluster.clock)
    added = 0
  })
  afterEach(() => fake.world.complete(cluster.close()))

  async function addUpTo(count: number): Promise<void> {
    while (added < count) {
      sender.add(++added, { value: Buffer.from(String(added).padEnd(LINE_BYTES)) })
      await sender.ready()
    }
  }
  const sendUpTo = (count: number) =>
    fake.world.complete(
      addUpTo(count).then(() => sender.finish()),
      3_600_000,
    )
  const batches = () => fake.partition('orders', 0).log.batches

  it('sends a line without waiting for another', async () => {
    for (const count of [1, 2, 3]) {
      await addUpTo(count)
      await fake.world.scheduler.runFor(100)
      assert.equal(sender.sent, count)
    }
  })

  it('sends a fast input in order and in large batches', async () => {
    await sendUpTo(3000)
    const numbers = decodeBatches(Buffer.concat(batches())).map(({ value }) =>
      Number(String(value)),
    )
    assert.deepEqual(
      numbers,
      Array.from({ length: 3000 }, (_, at) => at + 1),
    )
    assert.ok(batches().length < 50, `${batches().length} batches`)
  })

  it('stops reading while the broker stalls, and reports the lines in flight', async () => {
    await sendUpTo(3000)
    fake.freeze(1)
    await assert.rejects(sendUpTo(Infinity), /line 3001 was not acknowledged; sent 3000 records/)
    assert.ok((added - 3000) * LINE_BYTES < 3 * 1024 * 1024, `${added} lines`)
  })

  for (const bytesPerSecond of [10_000, 25_000, 60_000, 100_000]) {
    it(`does not time out under a quota of ${bytesPerSecond} bytes a second`, async () => {
      const limits = new Map([['producer_byte_rate', bytesPerSecond]])
      fake.servers.get(1)!.quotas.set(new QuotaTable([[quotaKey({ 'client-id': null }), limits]]))
      const count = (80 * bytesPerSecond) / LINE_BYTES
      await sendUpTo(count)
      assert.equal(sender.sent, count)
    })
  }
})
