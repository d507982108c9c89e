/** A power cut of all nodes loses no acknowledged record, so it must not be reported as a loss. */

import assert from 'node:assert/strict'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { segmentsOf } from '../observers/disk-contents.ts'
import { withJournal } from '../observers/journal-contents.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import { BusyCluster, TOPIC } from './busy-cluster.ts'

/** Cuts the power while every replica has a write in flight, which the cut may tear. */
async function cutPower(day: BusyCluster): Promise<void> {
  const { nodes } = day.cluster
  for (const node of nodes) day.cluster.powerLoss(node)
  for (const { host } of nodes) {
    const segment = segmentsOf(host.disk, TOPIC, 0).at(-1)!
    const { disk } = host.boot()
    const file = disk.open(segment, 'write')
    const content = withJournal(host.disk, DATA_DIRECTORY, segment)
    file.write(content, 0, Math.min(40, content.length), content.length)
    file.close()
    host.kill()
  }
  for (const node of nodes) day.cluster.start(node)
  await day.until('all replicas are in sync', () => {
    return nodes.every(({ running }) => running !== undefined) && day.partition().isr.length === 3
  })
  await day.expectProgress()
}

describe('chaos-tests/sim: a power cut of all nodes', () => {
  for (const seed of seeds(shortOrLong(1, 3), 1)) {
    it(`causes no unclean election, although every log is torn (seed ${seed})`, async () => {
      await BusyCluster.play(`power cut ${seed}`, async (day) => {
        const logged = (event: string) =>
          day.cluster.nodes
            .flatMap((node) => day.lines(node.id))
            .filter((one) => one.includes(event))
        // The replay of the journal overwrites some torn writes.
        for (let cut = 0; cut < 2 || logged('log.torn_write').length === 0; cut++) {
          assert.ok(cut < 10, 'a write is torn')
          await cutPower(day)
        }
        assert.deepEqual(logged('controller.unclean_election'), [])
      })
    })
  }
})
