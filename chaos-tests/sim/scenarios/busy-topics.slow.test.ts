/** A failover takes many batches of the metadata log if a node has thousands of replicas. */
import assert from 'node:assert/strict'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { CHANGES_PER_BATCH } from '../../../kafka/metadata/partitions/leadership.ts'
import { Operated } from './operated-cluster.ts'

const IDLE_TOPICS = 200
const IDLE_PARTITIONS = 10
const BUSY = ['orders', 'payments', 'refunds', 'visits']

function createIdleTopics(all: Operated) {
  const shape = { numPartitions: IDLE_PARTITIONS, replicationFactor: 3 }
  const topics = Array.from({ length: IDLE_TOPICS }, (_, index) => {
    return { name: `idle-${index}`, ...shape, assignments: [], configs: [] }
  })
  const request = { topics, timeoutMs: 15_000, validateOnly: false }
  return all.withClient((client) => client.request(undefined, createTopics, request))
}

describe('chaos-tests/sim: a failover beside idle partitions', () => {
  it('repairs the topics with recent writes first', async () => {
    const scenario = async (all: Operated) => {
      await createIdleTopics(all)
      const { id, running } = all.cluster.controller()!
      const [victim, other] = [1, 2, 3].filter((one) => one !== id) as [number, number]
      for (const topic of BUSY) {
        await all.make(topic, [victim, other, id])
        await all.write(topic, 1)
      }
      let changes = 0
      let changesUntilServed = 0
      running!.quorum.onApplied(({ topics }, { changedPartitions }) => {
        for (const indexes of changedPartitions.values()) changes += indexes.size
        if (BUSY.every((topic) => topics.get(topic)!.partitions[0]!.leader !== victim)) {
          changesUntilServed ||= changes
        }
      })
      all.kill(victim)
      await all.until('all partitions are repaired', () => changes > IDLE_TOPICS * IDLE_PARTITIONS)
      // The first batch is the one that fences the node.
      assert.ok(changesUntilServed <= CHANGES_PER_BATCH + BUSY.length, `${changesUntilServed}`)
      assert.ok(changesUntilServed > 0)
    }
    await Operated.play('busy topics', scenario, { nodes: 3 })
  })
})
