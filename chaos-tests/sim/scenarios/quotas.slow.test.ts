/** Cluster-wide quotas throttle a client on every node, without losing records. */
import assert from 'node:assert/strict'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import type { SimNode } from '../runner/cluster.ts'
import { BusyCluster } from './busy-cluster.ts'

/** In bytes per second, about a tenth of what the producer writes when it is not throttled. */
const RATE = 1000

async function setQuota(day: BusyCluster, value: number | null): Promise<void> {
  const entity = [{ entityType: 'client-id', entityName: null }]
  const ops = [{ key: 'producer_byte_rate', value: value ?? 0, remove: value === null }]
  const request = { entries: [{ entity, ops }], validateOnly: false }
  const response = await day.ask(day.client.request(undefined, alterClientQuotas, request))
  assert.equal([...response.entries][0]!.errorCode, 0)
}

const isThrottling = ({ running }: SimNode) => running!.throttledSeconds['produce']! > 0

describe('chaos-tests/sim: quotas', () => {
  it('throttle a producer on every leader, including after a restart', async () => {
    await BusyCluster.play('quotas', async (day) => {
      await setQuota(day, RATE)
      await day.until('the leader throttles', () => isThrottling(day.leader))
      const first = day.leader
      day.cluster.stop(first)
      await day.until('another leads', () => day.partition().leader !== first.id)
      await day.until('the new leader throttles', () => isThrottling(day.leader))
      day.cluster.start(first)
      await day.until('all serve', () => first.running?.state === 'running')
      assert.ok(first.running!.server.quotas.isOn, 'the restarted node has the quota')

      const startMs = day.cluster.nowMs
      const before = day.leader.running!.server.probe.bytesIn
      const { leader } = day
      await day.runFor(60_000)
      const bytes = day.leader.running!.server.probe.bytesIn - before
      assert.equal(day.leader, leader)
      const seconds = (day.cluster.nowMs - startMs) / 1000
      assert.ok(bytes > 0.5 * RATE * seconds && bytes < 1.5 * RATE * seconds, `${bytes}`)

      await setQuota(day, null)
      assert.ok(day.cluster.running.every(({ running }) => !running!.server.quotas.isOn))
    })
  })
})
