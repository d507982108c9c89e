/** An operator gives up the unreadable end of a log while the other replicas are out of sync. */

import assert from 'node:assert/strict'
import { Producer } from '../../../client/producer.ts'
import { electLeaders, UNCLEAN_ELECTION } from '../../../kafka/api/43-elect-leaders.ts'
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
  const topicPartitions = [{ topic: 't', partitions: [0] }]
  const request = { electionType: UNCLEAN_ELECTION, topicPartitions, timeoutMs: 5000 }
  await all.withClient((client) => client.request(undefined, electLeaders, request))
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
  for (const replicas of [
    [2, 1, 3],
    [3, 2, 1],
  ]) {
    for (const diverged of [0, 40]) {
      for (const third of ['down', 'stale', 'complete'] as const) {
        const name = JSON.stringify({ replicas, diverged, third })
        it(`keeps the readable records, and leaves no doubt: ${name}`, () => {
          const scenario = (all: Operated) => play(all, { replicas, diverged, third })
          return Operated.play(name, scenario, { nodes: 4, voterIds: [4], settingsOf })
        })
      }
    }
  }
})
