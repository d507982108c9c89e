import assert from 'node:assert/strict'
import type { PartitionImage } from '../image/image.ts'
import {
  changedPartition,
  changePartition,
  type PartitionRules,
  type PartitionTarget,
} from './partition-change.ts'

const partition = (more: Partial<PartitionImage> = {}): PartitionImage => ({
  index: 0,
  replicas: [1, 2, 3],
  isr: [1, 2, 3],
  removingReplicas: [],
  addingReplicas: [],
  leader: 1,
  leaderRecoveryState: 0,
  leaderEpoch: 5,
  partitionEpoch: 9,
  directories: ['d1', 'd2', 'd3'],
  eligibleLeaderReplicas: [],
  lastKnownElr: [],
  ...more,
})

interface Rules extends Partial<PartitionRules> {
  readonly active?: readonly number[]
  /** Brokers in controlled shutdown, which are serving but not active. */
  readonly leaving?: readonly number[]
}

const after = (before: PartitionImage, target: PartitionTarget, more: Rules = {}) => {
  const { active = [1, 2, 3, 4, 5], leaving = [], ...rest } = more
  const record = changePartition('id', before, target, {
    isActive: (_partition, id) => active.includes(id),
    isServing: (_partition, id) => active.includes(id) || leaving.includes(id),
    isDemoted: () => false,
    isDedicated: () => false,
    directoryOf: (id) => `d${id}`,
    isElrEnabled: true,
    minInsyncReplicas: 2,
    isUncleanAllowed: false,
    isDurable: true,
    isKept: () => true,
    ...rest,
  })
  return record === undefined ? before : changedPartition(before, record)
}

const brief = ({
  leader,
  isr,
  eligibleLeaderReplicas,
  lastKnownElr,
  leaderEpoch,
}: PartitionImage) =>
  `leader ${leader}.${leaderEpoch} isr ${isr} elr ${eligibleLeaderReplicas} last ${lastKnownElr}`

describe('kafka/metadata/partitions/partition-change', () => {
  it('changes nothing in a healthy partition', () => {
    const before = partition()
    assert.equal(after(before, {}), before)
    assert.equal(after(before, { isr: [3, 2, 1] }), before, 'an ISR has no order')
  })

  it('elects from the ISR, in the order of the replicas', () => {
    const before = partition({ replicas: [1, 3, 2] })
    assert.equal(brief(after(before, {}, { active: [2, 3] })), 'leader 3.6 isr 2,3 elr  last ')
    assert.equal(brief(after(before, {}, { active: [2] })), 'leader 2.6 isr 2 elr 1,3 last ')
  })

  it('shrinks and grows the ISR without a new leader epoch', () => {
    const shrunk = after(partition(), { isr: [1, 2] })
    assert.equal(brief(shrunk), 'leader 1.5 isr 1,2 elr  last ')
    assert.equal(shrunk.partitionEpoch, 10)
    assert.equal(brief(after(shrunk, { isr: [1, 2, 3] })), 'leader 1.5 isr 1,2,3 elr  last ')
  })

  it('moves replicas to the ELR when the ISR falls below the minimum (KIP-966)', () => {
    const one = after(partition(), { isr: [1] })
    assert.equal(brief(one), 'leader 1.5 isr 1 elr 2,3 last ')
    const none = after(one, {}, { active: [] })
    assert.equal(brief(none), 'leader -1.6 isr  elr 2,3,1 last 1')
    const elected = after(none, {}, { active: [3] })
    assert.equal(brief(elected), 'leader 3.7 isr 3 elr 2,1 last ')
    const whole = after(elected, { isr: [3, 2] })
    assert.equal(brief(whole), 'leader 3.7 isr 3,2 elr  last ')
    // A replica that left while the ISR still met the minimum may lack acknowledged records.
    const two = after(partition(), { isr: [1, 2] })
    assert.equal(brief(after(two, { isr: [1] })), 'leader 1.5 isr 1 elr 2 last ')
  })

  it('forgets an ELR when the one elected from it suffices', () => {
    const rules = { minInsyncReplicas: 1 }
    const none = partition({ isr: [], leader: -1, eligibleLeaderReplicas: [1, 2] })
    const elected = after(none, {}, { ...rules, active: [2] })
    assert.equal(brief(elected), 'leader 2.6 isr 2 elr  last ')
  })

  it('forgets an ELR when a smaller ISR suffices', () => {
    const one = after(partition(), { isr: [1] })
    const lowered = after(one, {}, { minInsyncReplicas: 1 })
    assert.equal(brief(lowered), 'leader 1.5 isr 1 elr  last ')
  })

  it('keeps the last of the ISR where there is no ELR', () => {
    const none = after(partition(), {}, { active: [], isElrEnabled: false })
    assert.equal(brief(none), 'leader -1.6 isr 1,2,3 elr  last ')
    const back = after(none, {}, { active: [2], isElrEnabled: false })
    assert.equal(brief(back), 'leader 2.7 isr 2 elr  last ')
  })

  it('keeps the leader of a partition with one replica, whatever becomes of its broker', () => {
    const sole = partition({ replicas: [1], isr: [1], directories: ['d1'] })
    assert.equal(after(sole, {}, { active: [] }), sole)
    const unsafe = after(sole, {}, { active: [], isDurable: false })
    assert.equal(brief(unsafe), 'leader -1.6 isr  elr 1 last 1')
    const back = after(unsafe, {}, { active: [1], isDurable: false })
    assert.equal(brief(back), 'leader 1.7 isr 1 elr  last ')
  })

  it('keeps a leader in controlled shutdown until another replica can lead', () => {
    const alone = after(partition(), { isr: [1] }, { active: [2, 3], leaving: [1] })
    assert.equal(brief(alone), 'leader 1.5 isr 1 elr 2,3 last ')
    const caught = after(alone, { isr: [1, 3] }, { active: [2, 3], leaving: [1] })
    assert.equal(brief(caught), 'leader 3.6 isr 1,3 elr  last ', 'one alone would not suffice')
    const enough = after(caught, { isr: [1, 3, 2] }, { active: [2, 3], leaving: [1] })
    assert.equal(brief(enough), 'leader 3.6 isr 3,2 elr  last ')
    const gone = after(caught, {}, { active: [2, 3] })
    assert.equal(brief(gone), 'leader 3.6 isr 3 elr 1 last ')
  })

  it('elects any replica only where that is allowed, and marks it', () => {
    const dead = partition({ isr: [1], leader: 1 })
    const none = after(dead, {}, { active: [2, 3], minInsyncReplicas: 1 })
    assert.equal(brief(none), 'leader -1.6 isr  elr 1 last 1')
    const unclean = after(none, {}, { active: [2, 3], isUncleanAllowed: true })
    assert.equal(brief(unclean), 'leader 2.7 isr 2 elr  last ')
    assert.equal(unclean.leaderRecoveryState, 1)
    const asked = after(none, { election: 'unclean' }, { active: [3] })
    assert.equal(brief(asked), 'leader 3.7 isr 3 elr  last ')
    assert.equal(after(asked, { leaderRecoveryState: 0 }).leaderRecoveryState, 0)
  })

  it('removes uncertain replicas, but may elect the last leader again', () => {
    const uncertain = (id: number) => ({ uncertain: new Set([id]) })
    const one = after(partition(), { isr: [1] })
    const down = after(one, {}, { active: [] })
    const less = after(after(down, uncertain(2), { active: [] }), uncertain(3), { active: [] })
    assert.equal(brief(less), 'leader -1.6 isr  elr 1 last 1')
    const nobody = after(less, uncertain(1), { active: [] })
    assert.equal(brief(nobody), 'leader -1.6 isr  elr  last 1')
    assert.equal(after(nobody, {}, { active: [2, 3] }), nobody)
    const back = after(nobody, {}, { active: [1, 2, 3] })
    assert.equal(brief(back), 'leader 1.7 isr 1 elr  last ')
    assert.equal(back.leaderRecoveryState, 1)
    const lost = after(nobody, { lost: new Set([1]) }, { active: [] })
    assert.equal(brief(lost), 'leader -1.6 isr  elr  last ')
    assert.equal(after(lost, {}, { active: [1, 2, 3] }), lost)
  })

  it('elects a suspect replica as a last resort when all others are lost', () => {
    const suspect = (id: number) => ({ suspect: new Set([id]) })
    const lost = (id: number) => ({ lost: new Set([id]) })
    const down = after(partition({ leader: 2 }), {}, { active: [] })
    assert.equal(brief(down), 'leader -1.6 isr  elr 1,2,3 last 2')
    const torn = after(down, suspect(1), { active: [] })
    assert.equal(brief(torn), 'leader -1.6 isr  elr 2,3 last 2,1')
    assert.equal(after(torn, {}, { active: [1] }), torn, 'those who have everything may come back')
    const one = after(torn, lost(2), { active: [1] })
    assert.equal(brief(one), 'leader -1.6 isr  elr 3 last 1')
    const resort = after(one, lost(3), { active: [1, 2, 3] })
    assert.equal(brief(resort), 'leader 1.7 isr 1 elr  last ')
    assert.equal(resort.leaderRecoveryState, 1, 'and it is told')
  })

  it('waits for the last leader, and then for the first suspect replica', () => {
    const suspect = (id: number) => ({ suspect: new Set([id]) })
    const lost = (id: number) => ({ lost: new Set([id]) })
    const none = partition({ leader: -1, isr: [], eligibleLeaderReplicas: [1, 2, 3] })
    const two = after(after(none, suspect(3), { active: [] }), suspect(1), { active: [] })
    const gone = after(two, lost(2), { active: [1] })
    assert.equal(brief(gone), 'leader -1.5 isr  elr  last 3,1')
    assert.equal(brief(after(gone, {}, { active: [1, 3] })), 'leader 3.6 isr 3 elr  last 1')
    assert.equal(brief(after(gone, lost(3), { active: [1] })), 'leader 1.6 isr 1 elr  last ')
    const asked = after(gone, { election: 'unclean' }, { active: [1, 2] })
    assert.equal(brief(asked), 'leader 1.6 isr 1 elr  last ', 'better than one that is empty')
  })

  it('keeps the last known ELR only while no write can be acknowledged', () => {
    const suspect = { suspect: new Set([1]) }
    const none = partition({ leader: -1, isr: [], eligibleLeaderReplicas: [1, 2, 3] })
    const torn = after(none, suspect, { active: [] })
    const led = after(torn, {}, { active: [1, 2] })
    assert.equal(brief(led), 'leader 2.6 isr 2 elr 3 last 1')
    const wiped = after(after(led, { lost: new Set([3]) }), { lost: new Set([2]) })
    assert.equal(brief(wiped), 'leader 1.7 isr 1 elr  last ')
    assert.equal(brief(after(led, { isr: [2, 3] })), 'leader 2.6 isr 2,3 elr  last ')
    const lowered = after(led, {}, { active: [1, 2], minInsyncReplicas: 1 })
    assert.equal(brief(lowered), 'leader 2.6 isr 2 elr  last ')
    assert.equal(brief(after(led, { isr: [2, 1] })), 'leader 2.6 isr 2,1 elr  last ')
  })

  it('elects the preferred leader when it is in sync', () => {
    const away = partition({ leader: 2 })
    const preferred = { election: 'preferred' } as const
    assert.equal(brief(after(away, preferred)), 'leader 1.6 isr 1,2,3 elr  last ')
    const out = partition({ leader: 2, isr: [2, 3] })
    assert.equal(after(out, preferred), out)
  })

  it('completes a reassignment with the last replica in sync', () => {
    const begun = after(partition(), { wanted: [4, 5] })
    assert.deepEqual(
      [begun.addingReplicas, begun.removingReplicas],
      [
        [4, 5],
        [1, 2, 3],
      ],
    )
    assert.deepEqual(begun.directories, ['d4', 'd5', 'd1', 'd2', 'd3'])
    assert.equal(brief(begun), 'leader 1.5 isr 1,2,3 elr  last ')
    const half = after(begun, { isr: [1, 2, 3, 4] })
    assert.equal(half.replicas.length, 5)
    const done = after(half, { isr: [1, 2, 3, 4, 5] })
    assert.equal(brief(done), 'leader 4.6 isr 4,5 elr  last ')
    assert.deepEqual([done.replicas, done.addingReplicas, done.removingReplicas], [[4, 5], [], []])
    assert.deepEqual(done.directories, ['d4', 'd5'])
  })

  it('uses a demoted replica only as far as the partition needs it', () => {
    const isDemoted = (id: number) => id === 1
    const briefly = (before: PartitionImage, more: Rules = {}) =>
      brief(after(before, { election: 'preferred' }, { isDemoted, ...more }))
    assert.equal(briefly(partition()), 'leader 2.6 isr 2,3 elr  last ')
    assert.equal(briefly(partition({ isr: [1, 3] })), 'leader 3.6 isr 1,3 elr  last ')
    assert.equal(briefly(partition({ isr: [1] })), 'leader 1.5 isr 1 elr  last ')
    assert.equal(briefly(partition(), { active: [1, 3] }), 'leader 3.6 isr 1,3 elr  last ')
    assert.equal(briefly(partition(), { minInsyncReplicas: 3 }), 'leader 2.6 isr 1,2,3 elr  last ')
  })

  it('gives a new epoch when a replica is removed, though the leader stays', () => {
    const less = after(partition(), { wanted: [1, 2] })
    assert.equal(brief(less), 'leader 1.6 isr 1,2 elr  last ')
    assert.deepEqual(less.replicas, [1, 2])
  })

  it('removes no replica until all target replicas are in sync and active', () => {
    const moving = partition({ isr: [3], leader: 3 })
    const waiting = after(moving, { wanted: [1, 2] })
    assert.deepEqual([waiting.replicas, waiting.removingReplicas], [[1, 2, 3], [3]])
    const one = after(waiting, { isr: [3, 1] })
    assert.deepEqual([one.replicas, brief(one)], [[1, 2, 3], 'leader 3.5 isr 3,1 elr  last '])
    const leaving = after(one, { isr: [3, 1, 2] }, { active: [1, 3], leaving: [2] })
    assert.deepEqual(leaving.replicas, [1, 2, 3])
    const done = after(one, { isr: [3, 1, 2] })
    assert.equal(brief(done), 'leader 1.6 isr 1,2 elr  last ')
  })

  it('gives up a replica for a demoted one only if that stays in the ISR', () => {
    const ids = [1, 2, 3, 4]
    const subsets = Array.from({ length: 16 }, (_, bits) => ids.filter((_, i) => (bits >> i) & 1))
    for (const wanted of subsets.slice(1)) {
      const moving = after(partition({ isr: [1] }), { wanted })
      if (moving.removingReplicas.length === 0) continue
      for (const demoted of subsets) {
        for (const minInsyncReplicas of [1, 2, 3]) {
          const rules = { minInsyncReplicas, isDemoted: (id: number) => demoted.includes(id) }
          const next = after(moving, { isr: moving.replicas }, rules)
          const isDone = wanted.length <= minInsyncReplicas || !wanted.some(rules.isDemoted)
          const context = JSON.stringify({ wanted, demoted, minInsyncReplicas })
          assert.deepEqual(next.replicas, isDone ? wanted : moving.replicas, context)
          if (isDone) assert.deepEqual(next.isr, wanted, context)
        }
      }
    }
  })

  it('does not wait for a demoted node unless that keeps a replica in sync', () => {
    for (const wanted of [
      [1, 2, 4],
      [1, 2, 3, 4],
      [1, 2, 4, 5],
    ]) {
      const active = wanted.filter((id) => id !== 3)
      const moving = after(partition({ isr: [1, 2] }), { wanted }, { active })
      for (const demoted of active) {
        for (const minInsyncReplicas of [1, 2, 3]) {
          const rules = { active, minInsyncReplicas, isDemoted: (id: number) => id === demoted }
          const next = after(moving, { isr: active }, rules)
          const context = JSON.stringify({ wanted, demoted, minInsyncReplicas })
          assert.deepEqual([next.replicas, next.addingReplicas], [wanted, []], context)
        }
      }
    }
  })

  it('completes a reassignment that only adds replicas while others are offline', () => {
    const more = after(partition({ isr: [1, 2] }), { wanted: [1, 2, 3, 4] }, { active: [1, 2, 4] })
    assert.deepEqual(more.addingReplicas, [4])
    const done = after(more, { isr: [1, 2, 4] }, { active: [1, 2, 4] })
    assert.deepEqual([done.replicas, done.addingReplicas], [[1, 2, 3, 4], []])
  })

  it('elects a replica that is being added only in a forced election', () => {
    const moving = after(partition({ replicas: [1], isr: [1], directories: ['d1'] }), {
      wanted: [2],
    })
    const rules = { active: [2], minInsyncReplicas: 1, isUncleanAllowed: true }
    const waiting = after(moving, {}, rules)
    assert.equal(brief(waiting), 'leader -1.6 isr  elr 1 last 1')
    assert.equal(
      brief(after(waiting, {}, { ...rules, active: [1, 2] })),
      'leader 1.7 isr 1 elr  last ',
    )
    const asked = after(waiting, { election: 'unclean' }, rules)
    assert.equal(brief(asked), 'leader 2.7 isr 2 elr  last ')
    assert.equal(asked.leaderRecoveryState, 1)
  })

  it('drops added replicas on a cancellation, and later changes do not restore them', () => {
    const first = after(partition({ replicas: [1], isr: [1], directories: ['d1'] }), {
      wanted: [2, 5],
    })
    const led = after(after(first, { isr: [1, 2] }), {}, { active: [2] })
    assert.equal(brief(led), 'leader 2.6 isr 2 elr  last ')
    const cancel = { wanted: [1], isCancel: true }
    const back = after(led, cancel, { active: [2] })
    assert.deepEqual(
      [back.replicas, back.addingReplicas, back.removingReplicas],
      [
        [1, 2, 5],
        [2, 5],
        [2, 5],
      ],
    )
    assert.equal(after(back, cancel, { active: [2] }), back)
    const done = after(back, { isr: [2, 1] })
    assert.deepEqual([done.replicas, brief(done)], [[1], 'leader 1.7 isr 1 elr  last '])
  })

  it('drops partial copies on a cancellation if enough replicas are complete', () => {
    const cancel = { wanted: [1, 2, 3], isCancel: true }
    const moving = after(
      partition({ isr: [1, 2] }),
      { wanted: [4, 5, 3] },
      { active: [1, 2, 4, 5] },
    )
    const stopped = after(moving, cancel, { active: [1, 2, 4, 5] })
    assert.deepEqual([stopped.replicas, stopped.removingReplicas], [[1, 2, 3], []])
    const restarting = after(moving, cancel, { active: [1, 2, 4] })
    assert.deepEqual(restarting.replicas, [1, 2, 3, 5], 'it may have had everything')
    const few = after(moving, cancel, { active: [1, 4, 5] })
    assert.deepEqual(few.replicas, [1, 2, 3, 4, 5])
    const joined = after(after(moving, { isr: [1, 2, 4] }), cancel, { active: [1, 2, 4, 5] })
    assert.deepEqual([joined.replicas, joined.removingReplicas], [[1, 2, 3, 4], [4]])
  })
})
