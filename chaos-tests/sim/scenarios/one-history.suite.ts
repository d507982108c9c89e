/** Replicas that have diverged end with the same records, whatever hides where they diverged. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import {
  baseOffsetAt,
  leaderEpochAt,
  recordCountAt,
} from '../../../base/wire/batch/batch-layout.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { intactBatches } from '../../../storage/log/repair/donors.ts'
import type { CorruptedTopic } from './corrupted-topic.ts'
import { ALL, appendUncommitted, recovers, story } from './crash-stories.ts'
import type { Operated } from './operated-cluster.ts'

/** The controller is on a node of its own, so that any replica can run alone. */
const APART = { voterIds: [4] }

/** The offset and the epoch of each record that the node stores. */
function stored(topic: CorruptedTopic, all: Operated, id: number): string[] {
  const segments = topic.files(id).filter((path) => path.endsWith('.log'))
  return segments
    .flatMap((path) => intactBatches(all.node(id).host.disk.peek(path)))
    .filter((batch) => recordCountAt(batch, 0) > 0)
    .map((batch) => `${baseOffsetAt(batch, 0)}@${leaderEpochAt(batch, 0)}`)
}

async function assertIdentical(topic: CorruptedTopic, all: Operated): Promise<void> {
  await topic.repaired()
  await topic.stop(ALL, 'clean')
  for (const id of [2, 3]) assert.deepEqual(stored(topic, all, id), stored(topic, all, 1))
}

/** Commits offsets 0 to 5, leaves `count` uncommitted records on node 1, and stops all replicas. */
async function leaveUncommitted(topic: CorruptedTopic, all: Operated, count: number) {
  await topic.configure({ 'segment.ms': '600000' })
  await topic.write(6)
  await all.cluster.sim.runFor(500)
  await topic.stop([3], 'clean')
  await topic.stop([2], 'clean')
  appendUncommitted(topic, 1, count)
  await topic.stop([1], 'clean')
}

async function join(all: Operated, id: number): Promise<void> {
  await all.start(id)
  await all.until(`node ${id} is in sync`, () => all.partition('t')!.isr.includes(id))
}

async function lead(topic: CorruptedTopic, all: Operated, id: number): Promise<void> {
  await all.start(id)
  await all.until(`node ${id} leads`, () => topic.replica(id)?.isLeader === true)
}

/**
 * Lets `leader` and node 3 commit `count` records, and stops them. Only `leader` stays eligible.
 */
async function commit(topic: CorruptedTopic, all: Operated, leader: number, count: number) {
  await lead(topic, all, leader)
  await join(all, 3)
  await topic.write(count)
  await topic.configure({ 'min.insync.replicas': '1' })
  await topic.stop([3], 'clean')
  await topic.stop([leader], 'clean')
}

/** Leaves a record that node `id` alone has, in an epoch of its own. */
async function writeAlone(topic: CorruptedTopic, all: Operated, id: number): Promise<void> {
  await lead(topic, all, id)
  await topic.write(1)
  await topic.stop([id], 'clean')
}

function hide(topic: CorruptedTopic, id: number, fromOffset: number, toOffset: number): void {
  topic.flipEpochCheckpoint(id)
  for (let offset = fromOffset; offset < toOffset; offset++) topic.flip(id, offset)
  topic.faults.push(`${id}: offsets ${fromOffset} to ${toOffset - 1}`)
}

describe('chaos-tests/sim: one history', () => {
  for (const seed of seeds(12)) {
    story(
      `a diverged follower and its leader both have holes, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`both/${seed}`)
        const endOffset = 6 + random.between(2, 3)
        await leaveUncommitted(topic, all, endOffset - 6)
        await commit(topic, all, 2, 4)
        hide(topic, 1, random.between(6, endOffset - 1), endOffset)
        hide(topic, 2, random.between(5, 6), random.between(7, 9))
        await all.start(2, 1)
        await all.cluster.sim.runFor(10_000)
        await all.start(3)
        await topic.repaired()
        assert.deepEqual(await topic.read(), topic.values)
        await assertIdentical(topic, all)
      },
      APART,
    )

    story(
      `skip-corrupt chooses between two histories, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`two/${seed}`)
        const [own, other] = [random.between(1, 3), random.between(1, 4)]
        await leaveUncommitted(topic, all, own)
        await lead(topic, all, 2)
        await all.cluster.sim.runFor(1000)
        appendUncommitted(topic, 2, other)
        await topic.stop([2], 'clean')
        await commit(topic, all, 1, 1)
        await writeAlone(topic, all, 1)
        const endOffset = 7 + own
        const committed = stored(topic, all, 3)
        const fromOffset = random.pick([endOffset - 1, random.between(5, endOffset - 1)])
        hide(topic, 1, fromOffset, endOffset)
        const second = random.between(5, 5 + other)
        const third = random.pick([fromOffset - 1, random.between(4, endOffset - 1)])
        if (random.chance(0.4)) hide(topic, 2, second, second + 1)
        if (random.chance(0.7)) {
          hide(topic, 3, third, third + 1)
          // No copy remains of this record, so the operator may get either history from there on.
          if (third >= fromOffset) committed.length = fromOffset
        }
        await all.start(1, 2, 3)
        await all.cluster.sim.runFor(15_000)
        await topic.configure({ 'corrupt.skip.ranges': '0:4-9' })
        await assertIdentical(topic, all)
        assert.deepEqual(stored(topic, all, 1).slice(0, committed.length), committed)
      },
      APART,
    )

    story(
      `skip-corrupt in parts keeps each record that has a copy, seed ${seed}`,
      async (topic, all) => {
        const random = new SimRandom(`parts/${seed}`)
        await topic.configure({ 'segment.ms': '600000', 'min.insync.replicas': '1' })
        await topic.write(6)
        // Offsets 6, 8 and 10 begin epochs. Node 2 ends at 8, and node 3 at 10.
        for (const followers of [[2, 3], [3], []]) {
          await topic.stop(
            ALL.filter((id) => id !== 1 && all.node(id).running),
            'clean',
          )
          await topic.stop([1], 'clean')
          await lead(topic, all, 1)
          for (const id of followers) await join(all, id)
          await topic.write(2)
        }
        await topic.stop([1], 'clean')
        const expected = stored(topic, all, 1)
        const [fromOffset, toOffset] = [random.between(5, 7), random.between(9, 10)]
        hide(topic, 1, fromOffset, toOffset)
        const [damaged, first] = [random.pick([2, 3, 3]), random.between(5, 6)]
        hide(topic, damaged, first, random.between(first + 1, 8))
        await all.start(1, 2, 3)
        await all.cluster.sim.runFor(15_000)
        const middle = random.between(6, 7)
        for (const part of [
          random.pick([`5-${middle}`, `5-${middle}`, `${middle + 1}-9`]),
          '5-9',
        ]) {
          topic.faults.push(`skip ${part}`)
          await topic.configure({ 'corrupt.skip.ranges': `0:${part}` })
          await all.cluster.sim.runFor(10_000)
        }
        await assertIdentical(topic, all)
        assert.deepEqual(stored(topic, all, 1), expected)
      },
      APART,
    )
  }

  story(
    'a follower copies its hidden end although the leader has deleted the record before it',
    async (topic, all) => {
      await topic.configure({ 'segment.ms': '600000' })
      await topic.write(8)
      await topic.stop([3], 'clean')
      hide(topic, 3, 6, 8)
      const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset: 6 }] }]
      await all.withClient(async (client) => {
        await client.topic('t')
        await client.request(1, deleteRecords, { topics, timeoutMs: 5000 })
      })
      assert.equal(topic.replica(1)!.log.logStartOffset, 6)
      await all.start(3)
      await topic.repaired()
      await topic.keepOnly(3)
      assert.deepEqual(await topic.read(6), topic.values.slice(6))
    },
    APART,
  )

  for (const isDiverged of [false, true]) {
    for (const part of ['8-9', '6-6', '7-8']) {
      story(
        `skipping ${part} of a hidden range decides nothing${isDiverged ? ', diverged' : ''}`,
        async (topic, all) => {
          await leaveUncommitted(topic, all, isDiverged ? 4 : 0)
          await commit(topic, all, 2, 2)
          for (let i = 0; i < 3; i++) await writeAlone(topic, all, 2)
          const committed = stored(topic, all, 3)
          hide(topic, 2, 6, 10)
          await all.start(2, 1, 3)
          for (const range of [part, '6-9']) {
            await all.cluster.sim.runFor(10_000)
            await topic.configure({ 'corrupt.skip.ranges': `0:${range}` })
          }
          await assertIdentical(topic, all)
          assert.deepEqual(stored(topic, all, 2).slice(0, -1), committed)
        },
        APART,
      )
    }
  }

  story(
    'skip-corrupt uses the copy of a former replica after another one is lost',
    async (topic, all) => {
      await leaveUncommitted(topic, all, 0)
      await commit(topic, all, 2, 2)
      await writeAlone(topic, all, 2)
      hide(topic, 2, 6, 8)
      await all.start(2, 3)
      await topic.configure({ 'min.insync.replicas': '2' })
      await all.cluster.sim.runFor(5000)
      await all.moved('t', [2])
      await all.cluster.sim.runFor(60_000)
      await topic.configure({ 'corrupt.skip.ranges': '0:6-7' })
      await all.moved('t', [2, 3])
      await recovers(topic, 3)
    },
    APART,
  )
})
