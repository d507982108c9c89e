/** A replica that copies a compacted log learns where each epoch begins, and keeps that. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import type { CorruptedTopic } from './corrupted-topic.ts'
import { ALL, appendUncommitted, story } from './crash-stories.ts'
import type { Operated } from './operated-cluster.ts'

const OPTIONS = { voterIds: [4], cleanerIds: [2] }
const SEEDS = seeds(6)

function epochsOf(topic: CorruptedTopic, id: number): number[] {
  const { log } = topic.replica(id)!
  return Array.from({ length: log.logEndOffset }, (_, offset) => log.epochForOffset(offset))
}

async function join(all: Operated, id: number): Promise<void> {
  await all.start(id)
  await all.until(`node ${id} is in sync`, () => all.partition('t')!.isr.includes(id))
}

/** Node 1 stops early. Node 2 leads for several epochs and compacts, and node 3 copies its log. */
async function copyCompacted(
  topic: CorruptedTopic,
  all: Operated,
  random: SimRandom,
  uncommitted: number,
) {
  await topic.write(random.between(2, 4), 1, 2)
  await all.cluster.sim.runFor(500)
  await topic.stop([3], 'clean')
  await topic.stop([2], 'clean')
  appendUncommitted(topic, 1, uncommitted)
  await topic.stop([1], 'clean')
  await join(all, 2)
  await topic.configure({ 'min.insync.replicas': '1' })
  for (let left = random.between(1, 3); left > 0; left--) {
    await topic.write(random.between(3, 5), 1, 2)
    await topic.stop([2], 'clean')
    await join(all, 2)
  }
  await topic.write(5, 1, 2)
  await topic.configure({ 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' })
  await all.until('the log is compacted', () => topic.replica(2)!.log.sizeBytes() < 6000)
  all.wipe(3)
  await join(all, 3)
  return epochsOf(topic, 2)
}

describe('chaos-tests/sim: epochs that begin in a compaction gap', () => {
  for (const seed of SEEDS) {
    const uncommitted = seed % 2 === 0 ? 0 : 2
    const restart = (['none', 'clean', 'crash'] as const)[seed % 3]
    story(
      `a copy leads a replica with ${uncommitted} uncommitted records, restart ${restart} ${seed}`,
      async (topic, all) => {
        const epochs = await copyCompacted(topic, all, new SimRandom(`gap/${seed}`), uncommitted)
        await topic.stop([2], 'clean')
        if (restart === 'clean') await topic.stop([3], 'clean')
        if (restart === 'crash') all.kill(3)
        if (restart !== 'none') await join(all, 3)
        assert.deepEqual(epochsOf(topic, 3), epochs)
        await join(all, 1)
        assert.deepEqual(epochsOf(topic, 1), epochs)
        await topic.keepOnly(1)
        for (const value of await topic.read()) assert.ok(topic.values.includes(value))
        for (const id of ALL) {
          assert.deepEqual(topic.events(id, 'replica.records_quarantined'), [])
          assert.deepEqual(topic.events(id, 'log.epochs_rebuilt'), [])
        }
      },
      OPTIONS,
    )
  }

  story(
    'a replica that has only the epochs of its batches scans once, and learns the others',
    async (topic, all) => {
      const epochs = await copyCompacted(topic, all, new SimRandom('rebuilt'), 0)
      await topic.configure({ 'min.insync.replicas': '2' })
      await topic.stop([3], 'clean')
      topic.flipEpochCheckpoint(3)
      await join(all, 3)
      assert.deepEqual(epochsOf(topic, 3), epochs)
      await topic.keepOnly(3)
      for (const isLost of [true, false]) {
        await all.ask(all.node(3).running!.stop())
        all.kill(3)
        if (isLost) topic.flipEpochCheckpoint(3)
        await join(all, 3)
      }
      assert.equal(topic.events(3, 'log.epochs_rebuilt').length, 2)
      assert.ok(!topic.replica(3)!.log.upkeep.hasUnsavedEpochs, 'nothing was rebuilt')
    },
    OPTIONS,
  )
})
