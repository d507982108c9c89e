import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import type { PartitionImage } from '../image/image.ts'
import {
  changedPartition,
  changePartition,
  type PartitionRules,
  type PartitionTarget,
} from './partition-change.ts'

const REPLICAS = [1, 2, 3, 4]
const TARGETS: readonly PartitionTarget[] = [
  {},
  { election: 'preferred' },
  { election: 'unclean' },
  { wanted: [4, 3, 2, 1], election: 'preferred' },
]

describe('kafka/metadata/partitions: dedicated controllers', () => {
  it('never lead while an active broker is in sync, even a demoted one', () => {
    const random = new SimRandom(SEED)
    const some = (share: number) => REPLICAS.filter(() => random.chance(share))
    for (let i = 0; i < 1000; i++) {
      const [isr, active, demoted, dedicated] = [some(0.8), some(0.8), some(0.4), some(0.4)]
      const isBroker = (id: number) => active.includes(id) && !dedicated.includes(id)
      if (!isr.some(isBroker)) continue
      const before: PartitionImage = {
        index: 0,
        replicas: REPLICAS,
        isr,
        removingReplicas: [],
        addingReplicas: [],
        leader: isr[random.below(isr.length)]!,
        leaderRecoveryState: 0,
        leaderEpoch: 0,
        partitionEpoch: 0,
        directories: REPLICAS.map(String),
        eligibleLeaderReplicas: [],
        lastKnownElr: [],
      }
      const rules: PartitionRules = {
        isActive: (_, id) => active.includes(id),
        isServing: (_, id) => active.includes(id),
        isDemoted: (id) => demoted.includes(id),
        isDedicated: (id) => dedicated.includes(id),
        directoryOf: String,
        isElrEnabled: true,
        minInsyncReplicas: 1 + random.below(3),
        isUncleanAllowed: false,
        isDurable: true,
        isKept: () => true,
      }
      const record = changePartition('id', before, TARGETS[i % TARGETS.length]!, rules)
      const after = record === undefined ? before : changedPartition(before, record)
      const context = JSON.stringify({ before, after, active, demoted, dedicated })
      assert.ok(isBroker(after.leader), context)
      assert.equal(changePartition('id', after, {}, rules), undefined, context)
    }
  })
})
