/** After a crash of all nodes, unreadable blocks hide where some of the logs end. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import { breakEnds } from '../faults/unreadable-ends.ts'
import type { CorruptedTopic } from './corrupted-topic.ts'
import { ALL, append, appendUncommitted, recovers, story } from './crash-stories.ts'
import type { Operated } from './operated-cluster.ts'

const UNCLEAN = 1

function electUnclean(all: Operated) {
  const topicPartitions = [{ topic: 't', partitions: [0] }]
  const request = { electionType: UNCLEAN, topicPartitions, timeoutMs: 5000 }
  return all.withClient((client) => client.request(undefined, electLeaders, request))
}

/** Makes the log end in a torn write at `offset`. */
function tear(topic: CorruptedTopic, id: number, offset: number): void {
  topic.shorten(id, offset)
  topic.appendGarbage(id, 0)
}

/** Checks that the partition has no leader, and that the logs on `ids` are kept and reported. */
async function waits(topic: CorruptedTopic, all: Operated, ids: readonly number[]): Promise<void> {
  await all.cluster.sim.runFor(30_000)
  assert.equal(all.partition('t')!.leader, -1)
  for (const nodeId of ids) {
    assert.deepEqual(topic.events(nodeId, 'replica.unreadable_dropped'), [])
    const { partitions, store } = all.node(nodeId).running!
    const coordinators = { phase: () => undefined }
    const [symptom] = finish(replicaSymptoms({ nodeId, partitions, store, coordinators }))
    assert.match(symptom!.explain().evidence, /cannot be read from offset \d+/)
    assert.match(symptom!.explain().action, /elect --unclean t:0/)
  }
}

describe('chaos-tests/sim: unreadable log ends', () => {
  for (const id of ALL) {
    story(`node ${id} cannot read its end, and the others have holes`, async (topic, all) => {
      await topic.write(40)
      await topic.stop(ALL, 'kill')
      for (const one of ALL) topic.breakBlock(one, one === id ? 39 : 20 + 4 * one)
      await all.start(...ALL)
      await recovers(topic, id)
      assert.equal(topic.events(id, 'replica.unreadable_dropped').length, 1)
    })
  }

  story('only the replica whose first block is unreadable has the end', async (topic, all) => {
    await topic.write(10)
    await topic.stop(ALL, 'kill')
    for (const id of ALL) topic.breakBlock(id, id === 2 ? 0 : 9)
    await all.start(...ALL)
    await recovers(topic, 2)
  })

  story('records full of zeros do not make a bad block a torn write', async (topic, all) => {
    topic.filler = '\0'
    await topic.write(20)
    await topic.stop(ALL, 'kill')
    for (const id of ALL) topic.breakBlock(id, 4 * id)
    await all.start(...ALL)
    await recovers(topic, 1)
  })

  story('each replica cannot read the end of another closed segment', async (topic, all) => {
    await topic.write(40, 10)
    await topic.stop(ALL, 'kill')
    for (const id of ALL) topic.breakBlock(id, 10 * id - 1)
    await all.start(...ALL)
    await recovers(topic, 1)
  })

  story(
    'one of two replicas that are both required drops its end',
    async (topic, all) => {
      await topic.write(10)
      await topic.stop(ALL, 'kill')
      topic.breakBlock(1, 9)
      await all.start(...ALL)
      await recovers(topic, 1)
    },
    { replicas: [1, 2] },
  )

  for (const other of ['has holes there', 'was truncated before it']) {
    story(`an end is kept while the only open log ${other}`, async (topic, all) => {
      await topic.write(20)
      await topic.stop(ALL, 'kill')
      const path = topic.breakBlock(1, 19)
      topic.breakBlock(2, 19)
      if (other === 'has holes there') topic.flip(3, 18)
      else topic.zeroSector(3, 19)
      await all.start(...ALL)
      if (other === 'has holes there') await all.cluster.sim.runFor(30_000)
      else await waits(topic, all, [1, 2])
      for (const id of [1, 2]) assert.deepEqual(topic.events(id, 'replica.unreadable_dropped'), [])
      all.kill(1)
      all.node(1).host.disk.restoreSectors(path)
      await all.start(1)
      await recovers(topic, 2)
    })
  }

  for (const replicas of [[1], ALL]) {
    const play = async (topic: CorruptedTopic, all: Operated) => {
      await topic.write(20)
      await topic.stop(ALL, 'kill')
      for (const id of replicas) topic.breakBlock(id, 19)
      // The replica that is elected has fewer readable records than the others.
      topic.breakBlock(1, 17)
      await all.start(...ALL)
      await waits(topic, all, replicas)
      await electUnclean(all)
      topic.values.length = replicas.length === 1 ? 15 : 18
      await recovers(topic, 1)
    }
    story(`an operator gives up an end that none of ${replicas.length} can read`, play, {
      replicas,
    })
  }

  for (const place of [5, 19]) {
    story(`only uncommitted records are unreadable everywhere (${place})`, async (topic, all) => {
      await topic.write(20)
      all.kill(2, 3)
      appendUncommitted(topic, 1, 10)
      await all.cluster.sim.runFor(100)
      await topic.stop(ALL, 'kill')
      topic.breakBlock(1, 25)
      topic.breakBlock(2, place)
      topic.breakBlock(3, 10)
      // The last replica to report its hole remains eligible, and is elected.
      await all.start(2, 3)
      await all.start(1)
      // The followers copy the records before the hole.
      topic.values.push(...Array.from({ length: 5 }, () => String(Buffer.alloc(1500, 'late'))))
      await recovers(topic, 1)
    })
  }

  story('an end before the recovery point is unreadable', async (topic, all) => {
    await topic.write(20)
    await topic.stop(ALL, 'kill-late')
    topic.breakBlock(1, 19)
    await all.start(...ALL)
    await recovers(topic, 1)
  })

  for (const [code, file] of [
    ['EMFILE', /t-0\/\d+\.log/],
    ['ENOSPC', /t-0\/end-cut/],
  ] as const) {
    for (const replicas of [[1], ALL]) {
      const play = async (topic: CorruptedTopic, all: Operated) => {
        await topic.write(20)
        await topic.stop([1], 'kill')
        topic.breakBlock(1, 19)
        const { disk } = all.node(1).host
        disk.fault = (_, path) => (file.test(path) ? code : undefined)
        await all.start(1)
        await all.cluster.sim.runFor(3000)
        disk.fault = () => undefined
        if (replicas.length === 1) {
          await waits(topic, all, replicas)
          await electUnclean(all)
          topic.values.length = 18
        }
        await recovers(topic, 1)
      }
      story(`${code} hides that one of ${replicas.length} ends is unreadable`, play, { replicas })
    }
  }

  story(
    'writes with acks=1 do not prevent the handover at a hole',
    async (topic, all) => {
      await topic.write(20)
      all.kill(2, 3)
      for (let i = 0; i < 3; i++) {
        await all.cluster.sim.runFor(150)
        appendUncommitted(topic, 1, 4)
      }
      await topic.stop([1], 'kill-late')
      topic.flip(1, 25)
      await all.start(1)
      await all.cluster.sim.runFor(500)
      all.boot(2, 3)
      for (let i = 0; i < 300; i++) {
        await all.cluster.sim.runFor(10)
        if (topic.replica(1)?.isLeader) append(topic, 1)
      }
      await topic.write(1)
      await topic.repaired()
      const values = (await topic.read()).filter((one) => !one.startsWith('late'))
      assert.deepEqual(values, topic.values)
    },
    { voterIds: [4] },
  )

  story('one log has a hole and an unreadable end', async (topic, all) => {
    await topic.write(20)
    await topic.stop(ALL, 'kill')
    for (const offset of [5, 19]) topic.breakBlock(1, offset)
    await all.start(...ALL)
    await recovers(topic, 1)
  })

  for (const replicas of [[1], ALL]) {
    const play = async (topic: CorruptedTopic, all: Operated) => {
      await topic.write(20)
      await topic.stop(ALL, 'kill')
      const paths = replicas.map((id) => topic.breakBlock(id, 19))
      await all.start(...ALL)
      await waits(topic, all, replicas)
      all.node(1).host.disk.restoreSectors(paths[0]!)
      await all.until('it has a leader', () => all.partition('t')!.leader !== -1)
      await recovers(topic, replicas.at(-1)!)
    }
    story(`one of ${replicas.length} ends becomes readable without a restart`, play, { replicas })
  }

  story(
    'the leadership does not alternate when a hole begins where the follower ends',
    async (topic, all) => {
      await topic.write(20)
      all.kill(2)
      appendUncommitted(topic, 1, 10)
      await all.cluster.sim.runFor(100)
      await topic.stop([1, 3], 'kill')
      topic.flip(1, 20)
      await all.start(1, 3)
      await all.start(2)
      await all.cluster.sim.runFor(500)
      assert.ok(all.partition('t')!.leaderEpoch < 10)
      await recovers(topic, 1)
    },
    { replicas: [1, 2] },
  )

  story('records after a hole are quarantined if both followers lost them', async (topic, all) => {
    topic.valueBytes = 5000
    await topic.write(20)
    await topic.stop(ALL, 'kill')
    topic.breakBlock(1, 14)
    for (const id of [2, 3]) tear(topic, id, 7 + id)
    await all.start(2, 3)
    await all.start(1)
    topic.values.length = 14
    await recovers(topic, 1)
    const [{ offset, endOffset } = {}] = topic.events(1, 'replica.records_quarantined')
    assert.deepEqual([offset, endOffset], [14, 20])
    assert.ok(all.logs(1).includes('t-0-stray'))
  })

  story(
    'a truncated log proves nothing after another restart',
    async (topic, all) => {
      topic.valueBytes = 5000
      await topic.write(20)
      await topic.stop([3], 'clean')
      await topic.stop([1, 2], 'kill')
      topic.breakBlock(1, 14)
      tear(topic, 2, 9)
      await all.start(1)
      for (let i = 0; i < 2; i++) {
        all.kill(2)
        await all.start(2)
        await all.cluster.sim.runFor(2000)
        assert.deepEqual(topic.events(1, 'replica.leadership_yielded'), [])
      }
      await all.start(3)
      await recovers(topic, 2)
      assert.deepEqual(topic.replica(2)!.log.integrity.doubts, [])
    },
    { voterIds: [4] },
  )

  for (const offset of [11, 15]) {
    story(`a follower quarantines unreadable offset ${offset}`, async (topic, all) => {
      await topic.configure({ 'min.insync.replicas': '1' })
      await topic.write(11)
      await topic.stop([3], 'clean')
      await topic.write(9)
      await topic.stop([1, 2], 'kill-late')
      topic.breakBlock(1, offset)
      // Node 2 is needed for the quorum, but its log must not open.
      const isSegment = (path: string) => /\/t-0\/\d+\.log$/.test(path)
      all.node(2).host.disk.fault = (_, path) => (isSegment(path) ? 'EACCES' : undefined)
      await all.start(2, 3)
      await all.until('it has no leader', () => all.partition('t')!.leader === -1)
      await electUnclean(all)
      topic.values.length = 11
      await topic.write(1)
      await all.start(1)
      await all.cluster.sim.runFor(60_000)
      await all.until('it is in sync', () => all.partition('t')!.isr.includes(1))
      assert.ok(all.logs(1).includes('t-0-stray'))
      await topic.keepOnly(1)
      assert.deepEqual(await topic.read(), topic.values)
    })
  }

  for (const seed of seeds(12)) {
    const random = new SimRandom(`unreadable/${seed}`)
    const play = async (topic: CorruptedTopic, all: Operated) => {
      topic.valueBytes = random.pick([200, 1500, 9000])
      topic.filler = random.pick(['x', '\0'])
      for (let round = random.between(1, 3); round > 0; round--) {
        await topic.write(random.between(3, 25), random.pick([5, 100]))
        if (round === 1 || random.chance(0.3)) continue
        const { leader } = all.partition('t')!
        await topic.stop([leader], 'clean')
        await all.start(leader)
        await all.until('all are in sync', () => all.partition('t')!.isr.length === 3)
      }
      // These writes are in flight during the crash, so the logs may have different ends.
      const producer = new Producer(all.connect('late'))
      const record = { partition: 0, value: Buffer.alloc(topic.valueBytes, 'late') }
      await all.ask(producer.send('t', [record]))
      for (let i = random.below(4); i > 0; i--) {
        producer.send('t', [record]).catch(() => {})
        await all.cluster.sim.runFor(random.below(3))
      }
      all.cluster.sim.host('late').kill()
      await topic.stop(ALL, 'kill')
      const disks = ALL.map((id) => all.node(id).host.disk)
      if (random.chance(0.5)) for (const disk of disks) disk.powerLoss()
      topic.faults.push(...breakEnds(disks, 't-0', random))
      await all.start(...ALL)
      await topic.write(1)
      await topic.repaired()
      for (const id of ALL) assert.deepEqual(topic.events(id, 'controller.unclean_election'), [])
      await topic.keepOnly(random.pick(ALL))
      const values = await topic.read()
      assert.deepEqual(
        values.filter((one) => !one.startsWith('late')),
        topic.values,
      )
    }
    story(`random blocks of all replicas, seed ${seed}`, play, { hasJournal: seed % 3 === 0 })
  }
})
