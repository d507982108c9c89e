/** An operator gives up the unreadable end of a log while the other replicas are out of sync. */

import assert from 'node:assert/strict'
import { finish } from '../../../base/slices.ts'
import { ELIGIBLE_LEADERS_NOT_AVAILABLE, NONE } from '../../../base/wire/errors.ts'
import { electLeaders, UNCLEAN_ELECTION } from '../../../base/wire/messages/43-elect-leaders.ts'
import { skipCorrupt } from '../../../cli/commands/cluster/skip-corrupt.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import { CorruptedTopic } from './corrupted-topic.ts'
import { Operated } from './operated-cluster.ts'

const READABLE = 19

interface Case {
  readonly replicas: readonly number[]
  /** The uncommitted records that only node 2 has, after the first five. */
  readonly diverged: number
  /** What node 3 is like at the election. */
  readonly third: 'down' | 'stale' | 'complete'
}

/** Requests the election from the controller, and returns the partition's error code. */
async function elect(all: Operated): Promise<number> {
  const topicPartitions = [{ topic: 't', partitions: [0] }]
  const request = { electionType: UNCLEAN_ELECTION, topicPartitions, timeoutMs: 5000 }
  const { replicaElectionResults } = await all.withClient(async (client) => {
    await client.metadata([])
    return client.request(4, electLeaders, request)
  })
  return replicaElectionResults[0]!.partitionResult[0]!.errorCode
}

/** Node 2 has only the first five records, and node 1 cannot read the records at `offsets`. */
async function withStaleReplica(all: Operated, offsets = [READABLE]): Promise<CorruptedTopic> {
  await all.make('t', [1, 2])
  const topic = new CorruptedTopic(all, 't')
  topic.valueBytes = 10_000
  await topic.write(5)
  await topic.stop([2], 'clean')
  await topic.write(READABLE - 4)
  await topic.stop([1], offsets.length > 1 ? 'kill-late' : 'kill')
  for (const offset of offsets) topic.breakBlock(1, offset)
  await all.start(1, 2)
  await all.cluster.sim.runFor(3000)
  topic.values.length = READABLE
  return topic
}

async function play(all: Operated, { replicas, diverged, third }: Case): Promise<void> {
  await all.make('t', replicas)
  const topic = new CorruptedTopic(all, 't')
  topic.valueBytes = 5000
  await topic.write(5)
  if (diverged > 0) {
    await topic.configure({ 'min.insync.replicas': '3' })
    await topic.stop([1, 3], 'clean')
    const records = Array(diverged).fill({ key: null, value: Buffer.from('x'), partition: 0 })
    await all.withClient((client) => new Producer(client, { acks: 1 }).send('t', records))
  }
  await topic.stop([2], 'clean')
  if (diverged > 0) {
    await all.start(1, 3)
    await all.until('both are in sync', () => all.partition('t')?.isr.length === 2)
    await topic.configure({ 'min.insync.replicas': '1' })
  }
  await topic.write(third === 'complete' ? READABLE - 5 : 3)
  await topic.stop([3], 'clean')
  await topic.write(READABLE + 1 - topic.values.length)
  await topic.stop([1], 'kill')
  topic.breakBlock(1, READABLE)
  await all.start(1, 2, ...(third === 'down' ? [] : [3]))
  await all.cluster.sim.runFor(10_000)
  assert.equal(all.partition('t')!.leader, -1)
  assert.equal(await elect(all), NONE)
  assert.equal(all.partition('t')!.leader, third === 'complete' ? 3 : 1)
  topic.values.length = READABLE
  await topic.write(1)
  if (third === 'down') await all.start(3)
  await topic.repaired()
  assert.deepEqual(await topic.read(), topic.values)
  assert.deepEqual(topic.replica(1)!.log.integrity.doubts, [])
}

describe('chaos-tests/sim: an unclean election at an unreadable end', () => {
  const settingsOf = () => ({ 'log.journal.enable': 'false' })
  const options = { nodes: 4, voterIds: [4], settingsOf }
  const story = (name: string, scenario: (all: Operated) => Promise<void>) =>
    it(name, () => Operated.play(name, scenario, options))

  story('is rejected while the unreadable replica does not respond', async (all) => {
    const topic = await withStaleReplica(all)
    // The node keeps its session, because only the controller's calls to it time out.
    const { logEnds } = all.node(4).running!.member
    const { ask } = logEnds
    logEnds.ask = async (id, logs) => (id === 1 ? undefined : ask.call(logEnds, id, logs))
    assert.equal(await elect(all), ELIGIBLE_LEADERS_NOT_AVAILABLE)
    logEnds.ask = ask
    assert.equal(await elect(all), NONE)
    await topic.write(1)
    await topic.repaired()
    assert.deepEqual(await topic.read(), topic.values)
  })

  for (const code of ['EMFILE', 'ENOSPC'] as const) {
    story(`keeps the readable records if opening the log last failed with ${code}`, async (all) => {
      const topic = await withStaleReplica(all)
      const { disk } = all.node(1).host
      disk.fault = (_, path) => (/t-0\/\d+\.log/.test(path) ? code : undefined)
      await all.cluster.sim.runFor(20_000)
      assert.equal(await elect(all), NONE)
      assert.equal(all.partition('t')!.leader, 1)
      await all.cluster.sim.runFor(5000)
      disk.fault = () => undefined
      await all.until('the log is open', () => topic.replica(1)?.isLeader === true)
      await topic.write(1)
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values)
    })
  }

  for (const offset of [2, 10]) {
    story(
      `the advised skip-corrupt completes if offset ${offset} is unreadable too`,
      async (all) => {
        const topic = await withStaleReplica(all, [offset, READABLE])
        assert.equal(await elect(all), NONE)
        await all.cluster.sim.runFor(15_000)
        const { partitions, store } = all.node(1).running!
        const sources = { nodeId: 1, partitions, store, coordinators: { phase: () => undefined } }
        const [symptom] = finish(replicaSymptoms(sources))
        const offsets = /--offsets ([\d-]+)/.exec(symptom!.explain().action)![1]!
        await all.withClient((client) => {
          return skipCorrupt(client, { topic: 't', index: 0 }, { offsets, yes: true })
        })
        await topic.repaired()
        // The block also holds the start of the next record. Node 2 has the first five.
        if (offset >= 5) topic.values.splice(offset, 2)
        assert.deepEqual(await topic.read(), topic.values)
      },
    )
  }

  for (const replicas of [
    [2, 1, 3],
    [3, 2, 1],
  ]) {
    for (const diverged of [0, 40]) {
      for (const third of ['down', 'stale', 'complete'] as const) {
        const name = JSON.stringify({ replicas, diverged, third })
        it(`keeps the readable records, and leaves no doubt: ${name}`, () => {
          const scenario = (all: Operated) => play(all, { replicas, diverged, third })
          return Operated.play(name, scenario, options)
        })
      }
    }
  }
})
