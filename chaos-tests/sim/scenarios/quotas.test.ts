/** Quotas of a whole cluster: set once, they hold clients back wherever they write, and no record is lost. */
import assert from 'node:assert/strict'
import { alterClientQuotas } from '../../../kafka/api/49-alter-client-quotas.ts'
import type { SimNode } from '../runner/cluster.ts'
import { BadDay } from './scenario-cluster.ts'

/** The writer would write some ten times as much. */
const RATE = 1000

async function setQuota(day: BadDay, value: number | null): Promise<void> {
  const entity = [{ entityType: 'client-id', entityName: null }]
  const ops = [{ key: 'producer_byte_rate', value: value ?? 0, remove: value === null }]
  const request = { entries: [{ entity, ops }], validateOnly: false }
  const answer = await day.ask(day.client.request(undefined, alterClientQuotas, request))
  assert.equal([...answer.entries][0]!.errorCode, 0)
}

const isHoldingBack = ({ running }: SimNode) => running!.throttledSeconds['produce']! > 0

describe('chaos-tests/sim: quotas', () => {
  it('hold back a writer on each node that leads, also after a restart', async () => {
    await BadDay.play('quotas', async (day) => {
      await setQuota(day, RATE)
      await day.until('the leader holds back', () => isHoldingBack(day.leader))
      const first = day.leader
      day.cluster.stop(first)
      await day.until('another leads', () => day.partition.leader !== first.id)
      await day.until('it holds back', () => isHoldingBack(day.leader))
      day.cluster.start(first)
      await day.until('all serve', () => first.running?.state === 'running')
      assert.ok(first.running!.server.quotas.isOn, 'it knows of the quota')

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
