/** A power cut of all nodes loses no acknowledged record, so it must not be reported as a loss. */
import assert from 'node:assert/strict'
import { segmentsOf } from '../observers/disk-contents.ts'
import { ScenarioCluster, TOPIC } from './scenario-cluster.ts'

/** Cuts the power while every replica has a write in flight, which the cut may tear. */
async function cutPower(day: ScenarioCluster): Promise<void> {
  const { nodes } = day.cluster
  for (const node of nodes) day.cluster.powerLoss(node)
  for (const { host } of nodes) {
    const segment = segmentsOf(host.disk, TOPIC, 0).at(-1)!
    const { disk } = host.boot()
    const file = disk.open(segment, 'write')
    file.write(disk.readFile(segment), 0, Math.min(40, file.size()), file.size())
    file.close()
    host.kill()
  }
  for (const node of nodes) day.cluster.start(node)
  await day.until('all replicas are in sync', () => {
    return nodes.every(({ running }) => running !== undefined) && day.partition.isr.length === 3
  })
  await day.expectProgress()
}

describe('chaos-tests/sim: a power cut of all nodes', () => {
  for (let seed = 1; seed <= 3; seed++) {
    it(`causes no unclean election, although every log is torn (seed ${seed})`, async () => {
      await ScenarioCluster.play(`power cut ${seed}`, async (day) => {
        for (let cut = 0; cut < 2; cut++) await cutPower(day)
        const lines = day.cluster.nodes.flatMap((node) => day.lines(node))
        assert.ok(lines.some((line) => line.includes('log.torn_write')))
        assert.deepEqual(
          lines.filter((line) => line.includes('controller.unclean_election')),
          [],
        )
      })
    })
  }
})
