/** An operator gives up the unreadable end of a log while its other replica is out of sync. */

import assert from 'node:assert/strict'
import { electLeaders, UNCLEAN_ELECTION } from '../../../kafka/api/43-elect-leaders.ts'
import { CorruptedTopic } from './corrupted-topic.ts'
import { Operated } from './operated-cluster.ts'

async function play(all: Operated): Promise<void> {
  await all.make('t', [1, 2])
  const topic = new CorruptedTopic(all, 't')
  topic.valueBytes = 5000
  await topic.write(5)
  await topic.stop([2], 'clean')
  await topic.write(15)
  await topic.stop([1], 'kill')
  topic.breakBlock(1, 19)
  await all.start(1, 2)
  await all.cluster.sim.runFor(10_000)
  const topicPartitions = [{ topic: 't', partitions: [0] }]
  const request = { electionType: UNCLEAN_ELECTION, topicPartitions, timeoutMs: 5000 }
  await all.withClient((client) => client.request(undefined, electLeaders, request))
  topic.values.length = 19
  await topic.write(1)
  await topic.repaired()
  assert.deepEqual(await topic.read(), topic.values)
  assert.deepEqual(topic.replica(1)!.log.integrity.doubts, [])
}

describe('chaos-tests/sim: an unclean election at an unreadable end', () => {
  it('keeps the readable records, and leaves no doubt', () => {
    const settingsOf = () => ({ 'log.journal.enable': 'false' })
    return Operated.play('forced end', play, { nodes: 4, voterIds: [4], settingsOf })
  })
})
