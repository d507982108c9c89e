/** The manual's steps for corrupt records finish, and keep every record that has an intact copy. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { skipCorrupt } from '../../../cli/commands/cluster/skip-corrupt.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import type { CorruptedTopic } from './corrupted-topic.ts'
import { ALL, recovers, story } from './crash-stories.ts'
import type { Operated } from './operated-cluster.ts'

/** The controller is on a node of its own, so that any replica can run alone. */
const APART = { voterIds: [4] }

/** Runs the command that the leader's health finding prints. */
async function skipAsAdvised(topic: CorruptedTopic, all: Operated): Promise<void> {
  await all.cluster.sim.runFor(15_000)
  const nodeId = all.partition('t')!.leader
  const { partitions, store } = all.node(nodeId).running!
  const sources = { nodeId, partitions, store, coordinators: { phase: () => undefined } }
  const finding = finish(replicaSymptoms(sources)).find(({ kind }) => kind === 'corrupt-records')
  assert.ok(finding !== undefined)
  const offsets = /--offsets ([\d-]+)/.exec(finding.explain().action)![1]!
  assert.equal(finding.explain().offsets, offsets)
  topic.faults.push(`skip ${offsets}`)
  await all.withClient((client) => {
    return skipCorrupt(client, { topic: 't', index: 0 }, { offsets, yes: true })
  })
}

/** Writes 12 records in small segments. A new leader epoch begins at offset 6. */
async function writeTwoEpochs(topic: CorruptedTopic, all: Operated, random: SimRandom) {
  await topic.write(6, random.between(2, 4))
  await topic.stop(ALL, 'clean')
  await all.start(...ALL)
  await topic.write(6, random.between(2, 4))
  await topic.repaired()
  await topic.stop(ALL, 'clean')
}

describe('chaos-tests/sim: lost replicas', () => {
  for (const seed of seeds(shortOrLong(2, 6))) {
    story(
      `a removed replica keeps the only intact copy of a record, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`removed/${seed}`)
        await topic.write(12, random.between(3, 12))
        await topic.repaired()
        const remaining = random.pick([[2], [2, 3]])
        const offset = random.between(0, 10)
        if (random.chance(0.5)) {
          topic.faults.push('corrupted while running')
          for (const id of remaining) topic.scan(id)
          for (const id of remaining) topic.flip(id, offset)
          await all.moved('t', remaining)
        } else {
          await topic.stop([1], 'clean')
          await all.moved('t', remaining)
          await all.cluster.sim.runFor(1000)
          await topic.stop([2, 3], 'clean')
          for (const id of remaining) topic.flip(id, offset)
          await all.start(...ALL)
        }
        await all.until('its log is deleted', () => !all.logs(1).includes('t-0'))
        await topic.repaired()
        assert.deepEqual(await topic.read(), topic.values)
      },
      APART,
    )

    story(
      `a former replica that is assigned back does not replace an intact copy, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`back/${seed}`)
        topic.valueBytes = random.pick([1500, 1500, 200_000])
        await topic.write(12, random.between(3, 12))
        await topic.repaired()
        await topic.stop([1], 'clean')
        await all.moved('t', [2, 3])
        await topic.stop([2], 'clean')
        const offset = random.between(0, 10)
        for (const id of [1, 2]) topic.flip(id, offset)
        await all.move('t', [2, 1])
        await all.start(1, 2)
        await all.until('its log is deleted', () => !all.logs(3).includes('t-0'))
        await topic.repaired()
        assert.deepEqual(await topic.read(), topic.values)
      },
      APART,
    )

    story(
      `the advised skip-corrupt finishes, also after a disk is replaced, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`advised/${seed}`)
        await writeTwoEpochs(topic, all, random)
        const [fromOffset, toOffset] = [random.between(2, 5), random.between(7, 10)]
        const lostId = random.pick([0, ...ALL])
        const isHidden = random.chance(0.75)
        for (const id of ALL) {
          for (let offset = fromOffset; offset < toOffset; offset++) topic.flip(id, offset)
          if (isHidden) topic.flipEpochCheckpoint(id)
        }
        topic.faults.push(`offsets ${fromOffset} to ${toOffset - 1}, lost node ${lostId}`)
        if (lostId > 0) all.wipe(lostId)
        await all.start(...ALL)
        await skipAsAdvised(topic, all)
        topic.values.splice(fromOffset, toOffset - fromOffset)
        await recovers(topic, lostId || 3)
      },
      APART,
    )
  }
})
