/** A hole hides the start of a leader epoch that the checkpoint does not have. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { electLeaders, UNCLEAN_ELECTION } from '../../../base/wire/messages/43-elect-leaders.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import type { CorruptedTopic } from './corrupted-topic.ts'
import { ALL, appendUncommitted, recovers, story } from './crash-stories.ts'
import type { Operated } from './operated-cluster.ts'

async function beginEpoch(topic: CorruptedTopic, all: Operated): Promise<void> {
  await topic.stop(ALL, 'kill')
  await all.start(...ALL)
  await all.until('all are in sync', () => all.partition('t')!.isr.length === ALL.length)
}

/** Crashes all nodes before they have saved the epochs that begin at offsets 6 and 9. */
async function crashAfterElections(topic: CorruptedTopic, all: Operated): Promise<void> {
  topic.valueBytes = 9000
  await topic.configure({ 'segment.ms': '600000' })
  for (const count of [6, 3]) {
    await topic.write(count)
    await beginEpoch(topic, all)
  }
  await topic.write(9)
  await topic.stop(ALL, 'kill')
}

/**
 * Leaves `count` uncommitted records from offset 6 on the `stale` node, and stops it. The others
 * continue with `damaged` as their leader.
 */
async function diverge(topic: CorruptedTopic, all: Operated, count: number, isInNewEpoch = false) {
  await topic.configure({ 'segment.ms': '600000' })
  await topic.write(6)
  if (isInNewEpoch) await beginEpoch(topic, all)
  await all.cluster.sim.runFor(500)
  const { leader: stale } = all.partition('t')!
  const rest = ALL.filter((id) => id !== stale)
  all.kill(...rest)
  appendUncommitted(topic, stale, count)
  await topic.stop([stale], 'kill')
  await all.start(...rest)
  await all.until('two are in sync', () => rest.every((id) => all.partition('t')!.isr.includes(id)))
  await topic.write(4, 20, 1)
  const { leader: damaged } = all.partition('t')!
  return { stale, damaged, intact: rest.find((id) => id !== damaged)! }
}

function isStored(topic: CorruptedTopic, all: Operated, id: number, text: string): boolean {
  const segments = topic.files(id).filter((path) => path.endsWith('.log'))
  return segments.some((path) => all.node(id).host.disk.peek(path).includes(text))
}

function assertNoneUncommitted(topic: CorruptedTopic, all: Operated): void {
  for (const id of ALL) assert.ok(!isStored(topic, all, id, 'latelate'), `node ${id}`)
}

describe('chaos-tests/sim: hidden leader epochs', () => {
  for (const elections of [0, 2]) {
    for (const replicas of [[1], ALL]) {
      const play = async (topic: CorruptedTopic, all: Operated) => {
        topic.valueBytes = 20
        for (let i = 0; i < elections; i++) {
          await topic.write(3)
          const { leader } = all.partition('t')!
          await topic.stop([leader], 'clean')
          await all.start(leader)
          await all.until('all are in sync', () => all.partition('t')!.isr.includes(leader))
        }
        await topic.write(3)
        topic.valueBytes = 1500
        await topic.write(10)
        await all.cluster.sim.runFor(10_000)
        await topic.write(10)
        await topic.stop(ALL, 'kill')
        topic.flipEpochCheckpoint(1)
        const path = topic.breakBlock(1, 0)
        for (const id of replicas.slice(1)) topic.breakBlock(id, topic.values.length - 1)
        await all.start(...ALL)
        await all.cluster.sim.runFor(1000)
        assert.equal(topic.events(1, 'log.epochs_rebuilt').length, 1)
        if (replicas.length === 1) all.node(1).host.disk.restoreSectors(path)
        else await all.until('it repairs', () => topic.events(1, 'log.range_repaired').length > 0)
        await recovers(topic, 1)
      }
      const name = `the first block hides ${elections + 1} epochs of ${replicas.length} replicas`
      story(name, play, { replicas })
    }
  }

  for (const seed of seeds(12)) {
    const random = new SimRandom(`hidden/${seed + 1}`)
    story(`holes on all replicas hide unsaved epochs, seed ${seed}`, async (topic, all) => {
      await crashAfterElections(topic, all)
      for (let offset = 4; offset < 12; offset++) {
        const keeper = random.pick(ALL)
        for (const id of ALL) if (id !== keeper && random.chance(0.8)) topic.flip(id, offset)
      }
      await all.start(...ALL)
      await recovers(topic, random.pick(ALL))
    })

    story(`a diverged replica does not fill a hole, seed ${seed}`, async (topic, all) => {
      const random = new SimRandom(`diverged/${seed}`)
      const nodes = await diverge(topic, all, random.between(1, 5), random.chance(0.4))
      const { stale, damaged, intact } = nodes
      const isCheckpointLost = seed % 2 === 0
      if (isCheckpointLost) await all.cluster.sim.runFor(7000)
      await topic.write(2)
      await topic.stop([damaged, intact], 'kill')
      if (isCheckpointLost) topic.flipEpochCheckpoint(damaged)
      const flip = random.chance(0.6) ? 'flipHeader' : 'flip'
      for (const offset of random.pick([[6], [5, 6], [6, 7, 8], [6, 7, 8, 9]])) {
        topic[flip](damaged, offset)
      }
      await all.start(stale, damaged)
      await all.cluster.sim.runFor(10_000)
      if (random.chance(0.5)) {
        await topic.stop([damaged], random.pick(['clean', 'kill'] as const))
        await all.start(damaged)
      }
      if (random.chance(0.3)) await topic.configure({ 'corrupt.skip.ranges': '0:5-9' })
      await all.cluster.sim.runFor(5000)
      await all.start(intact)
      await recovers(topic, random.pick([damaged, stale]))
    })
  }

  story(
    'the only replica finds hidden epochs when its blocks are readable again',
    async (topic, all) => {
      topic.valueBytes = 9000
      await topic.configure({ 'segment.ms': '600000' })
      await topic.write(6)
      await topic.keepOnly(2)
      await topic.write(6)
      assert.ok(topic.replica(2)!.log.epochForOffset(6) > 0)
      await topic.stop([2], 'kill')
      const [path] = [5, 6, 7, 8].map((offset) => topic.breakBlock(2, offset))
      await all.start(2)
      await all.cluster.sim.runFor(10_000)
      all.node(2).host.disk.restoreSectors(path!)
      await recovers(topic, 2)
    },
    { replicas: [1] },
  )

  story('a hole that hides an epoch spans two segments', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    await topic.write(6)
    await beginEpoch(topic, all)
    await topic.write(1)
    await topic.configure({ 'segment.ms': '100' })
    await all.cluster.sim.runFor(150)
    await topic.write(6)
    await topic.stop(ALL, 'kill')
    for (const offset of [6, 7]) for (const id of [1, 2]) topic.flip(id, offset)
    topic.flip(3, 10)
    await all.start(...ALL)
    await recovers(topic, 1)
    for (const id of ALL) assert.deepEqual(topic.events(id, 'replica.refetch'), [])
  })

  story('copies of a hidden epoch are kept until an operator accepts them', async (topic, all) => {
    await crashAfterElections(topic, all)
    for (let offset = 5; offset < 9; offset++) topic.flip(1, offset)
    for (let offset = 9; offset < 18; offset++) {
      for (const id of [2, 3]) topic.breakBlock(id, offset)
    }
    await all.start(...ALL)
    await all.cluster.sim.runFor(30_000)
    // After a checkpoint and a restart, the leader has to find its hole again.
    await topic.stop([1], 'clean')
    await all.start(1)
    await all.cluster.sim.runFor(30_000)
    for (const id of [2, 3]) assert.equal(topic.replica(id)!.logEndOffset, 9)
    await topic.configure({ 'corrupt.skip.ranges': '0:5-8' })
    await recovers(topic, 1)
  })

  story(
    'a lost checkpoint is noticed although the header before the recovery point is corrupt',
    async (topic, all) => {
      const { stale, damaged, intact } = await diverge(topic, all, 4)
      await all.cluster.sim.runFor(7000)
      await topic.write(2)
      await topic.stop([damaged, intact], 'kill')
      topic.flipEpochCheckpoint(damaged)
      for (const offset of [6, 7, 8, 9]) topic.flipHeader(damaged, offset)
      await all.start(stale, damaged)
      await all.cluster.sim.runFor(3000)
      await all.start(intact)
      await recovers(topic, damaged)
    },
  )

  story(
    'the proven replica has compacted the start of the epoch away',
    async (topic, all) => {
      assert.deepEqual(await diverge(topic, all, 3), { stale: 1, damaged: 2, intact: 3 })
      await topic.configure({ 'segment.ms': '100' })
      await all.cluster.sim.runFor(150)
      await topic.write(1)
      const compaction = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
      await topic.configure({ ...compaction, 'min.insync.replicas': '1' })
      await all.until('node 3 has compacted', () => !isStored(topic, all, 3, 'k0:7:'))
      const epoch = topic.replica(2)!.log.epochForOffset(6)
      await topic.stop([3], 'clean')
      await topic.stop([2], 'kill')
      topic.flipEpochCheckpoint(2)
      for (const offset of [6, 7, 8]) topic.flip(2, offset)
      await all.start(1, 2)
      await all.cluster.sim.runFor(2000)
      await all.start(3)
      await topic.repaired()
      assert.equal(topic.replica(2)!.log.epochForOffset(6), epoch)
      assertNoneUncommitted(topic, all)
    },
    { voterIds: [4], cleanerIds: [3] },
  )

  story(
    'health says how to accept the only copy, which nothing can prove right',
    async (topic, all) => {
      await topic.configure({ 'segment.ms': '600000', 'min.insync.replicas': '1' })
      await topic.write(6)
      await topic.stop([1], 'clean')
      await topic.write(3)
      await topic.stop([2], 'kill')
      topic.flip(2, 5)
      await all.start(1, 2)
      await all.cluster.sim.runFor(30_000)
      const { partitions, store } = all.node(2).running!
      const coordinators = { phase: () => undefined }
      const symptoms = finish(replicaSymptoms({ nodeId: 2, partitions, store, coordinators }))
      const { action } = symptoms.find(({ kind }) => kind === 'corrupt-records')!.explain()
      assert.match(action, /accept such a copy.*skip-corrupt t:0 --offsets 5`/)
      await topic.configure({ 'corrupt.skip.ranges': '0:5-5' })
      await recovers(topic, 2)
    },
    { replicas: [1, 2] },
  )

  story(
    'a leader rejects an unproven copy of the end of its log',
    async (topic, all) => {
      await topic.configure({ 'segment.ms': '600000' })
      await topic.write(6)
      await topic.stop([2], 'clean')
      appendUncommitted(topic, 1, 3)
      await topic.stop([1], 'clean')
      await all.start(2)
      await topic.configure({ 'min.insync.replicas': '1' })
      await topic.write(3)
      await topic.stop([2], 'clean')
      topic.flipEpochCheckpoint(2)
      for (const offset of [6, 7, 8]) topic.flip(2, offset)
      await all.start(2)
      // Without this election, the controller would prefer node 1, which has no hole.
      const topicPartitions = [{ topic: 't', partitions: [0] }]
      const election = { electionType: UNCLEAN_ELECTION, topicPartitions, timeoutMs: 5000 }
      await all.withClient((client) => client.request(undefined, electLeaders, election))
      await all.until('node 2 leads', () => topic.replica(2)?.isLeader === true)
      await all.start(1)
      await all.cluster.sim.runFor(10_000)
      assert.ok(isStored(topic, all, 1, 'latelate'), 'node 1 has the diverged copy')
      assert.ok(!isStored(topic, all, 2, 'latelate'), 'the leader has no uncommitted record')
      assert.ok(topic.replica(2)!.log.integrity.has('hidden-epochs'))
      assert.deepEqual(all.partition('t')!.isr, [2])
    },
    { replicas: [1, 2], voterIds: [3] },
  )

  story('the only copy of a hidden epoch becomes readable again', async (topic, all) => {
    await crashAfterElections(topic, all)
    const [path] = [5, 6, 7, 8].map((offset) => topic.breakBlock(1, offset))
    for (const id of [2, 3]) for (const offset of [6, 7, 8]) topic.flip(id, offset)
    await all.start(...ALL)
    await all.cluster.sim.runFor(10_000)
    all.node(1).host.disk.restoreSectors(path!)
    await recovers(topic, 2)
  })

  for (const id of ALL) {
    story(`a hole at the end of node ${id} hides the latest epoch`, async (topic, all) => {
      await topic.configure({ 'segment.ms': '600000' })
      await topic.write(6)
      await beginEpoch(topic, all)
      await topic.write(1)
      await all.cluster.sim.runFor(10_000)
      await topic.stop(ALL, 'kill')
      topic.flipEpochCheckpoint(id)
      topic.flip(id, 6)
      // These holes keep the controller from preferring another leader.
      for (const other of ALL) if (other !== id) topic.flipEpochCheckpoint(other)
      for (const other of ALL) if (other !== id) topic.flip(other, other)
      await all.start(...ALL)
      await recovers(topic, id)
    })
  }
})
