/**
 * Lets a follower continue after a range that the leader has lost. The follower records the range
 * as a hole in its own log, where it is reported, repaired or skipped like any other.
 *
 * Invariant: a follower does this only if writes with acks=all depend on it. A replica with such a
 * hole must not complete a reassignment of a writable partition, which could remove the last copy.
 */
import { delay } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { noCopy } from '../log/repair/range-copy.ts'
import type { RangeCopy } from '../log/repair/range-messages.ts'
import type { LogEnd } from './follower/truncation.ts'
import type { ReplicaDeps, ReplicaState } from './role.ts'

const CHECKPOINT_POLL_MS = 100
const END = Number.MAX_SAFE_INTEGER

export interface LostRangeOwner {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  readonly end: LogEnd
  readonly state: ReplicaState
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly minIsr: number
  readonly highWatermark: number
  readonly needsRefetch: boolean
}

type LostRangeDeps = Pick<ReplicaDeps, 'clock' | 'logger' | 'readRange'>

/**
 * Returns the response to a verify-only request. A leader adds the leader epoch of a corrupt range,
 * which allows a follower to pass it, and ends the range where that epoch ends.
 */
export function verdictOf(owner: LostRangeOwner, fromOffset: number, copy: RangeCopy): RangeCopy {
  const { log, leaderEpoch, highWatermark, state } = owner
  const verdict = { ...noCopy(copy.state, copy.nextOffset), epoch: copy.epoch }
  if (copy.state !== 'CORRUPT' || state !== 'leading') return verdict
  const epoch = log.epochForOffset(fromOffset)
  if (epoch < 0 || log.latestEpoch > leaderEpoch) return verdict
  const nextOffset = Math.min(copy.nextOffset, log.endOffsetForEpoch(epoch).endOffset)
  // A producer may still be waiting for these records, and must not get an acknowledgement.
  if (epoch === leaderEpoch && nextOffset > highWatermark) return verdict
  return { ...verdict, nextOffset, epoch }
}

export class LostRange {
  readonly #owner: LostRangeOwner
  readonly #nodeId: number
  readonly #deps: LostRangeDeps
  #isAsking = false
  #isPassing = false

  constructor(owner: LostRangeOwner, nodeId: number, deps: LostRangeDeps) {
    this.#owner = owner
    this.#nodeId = nodeId
    this.#deps = deps
  }

  /** The replica is recording a hole, and neither leads nor follows meanwhile. */
  get isPassing(): boolean {
    return this.#isPassing
  }

  /**
   * Called when the leader cannot read the follower's next offset. If the follower should pass
   * the range, calls `unsubscribe` and starts to append the hole.
   */
  async check(unsubscribe: () => void): Promise<void> {
    const owner = this.#owner
    const { log, leaderId, leaderEpoch, isr, replicas } = owner
    const isNeeded = isr.includes(this.#nodeId) || isr.length < owner.minIsr
    if (!isNeeded || this.#isAsking) return
    const { logEndOffset: offset, cuts } = log
    this.#isAsking = true
    try {
      // If another replica has the records, the leader is about to repair its log.
      const others = replicas.filter((id) => id !== this.#nodeId && id !== leaderId)
      const copies = await Promise.all(others.map((id) => this.#verify(id, offset, END)))
      if (copies.some(({ state }) => state === 'INTACT')) return
      const lost = await this.#verify(leaderId, offset, END)
      if (lost.state !== 'CORRUPT' || lost.nextOffset <= offset) return
      if (lost.epoch < Math.max(0, log.latestEpoch) || lost.epoch > leaderEpoch) return
      if (offset > log.logStartOffset) {
        const before = await this.#verify(leaderId, offset - 1, offset)
        if (before.state !== 'DELETED' && before.epoch !== log.latestEpoch) return
      }
      const isSameLog = log.logEndOffset === offset && log.cuts === cuts && !owner.needsRefetch
      const isFollowing = owner.state === 'following' && owner.leaderEpoch === leaderEpoch
      if (!isSameLog || !isFollowing) return
      unsubscribe()
      this.#pass(lost)
    } finally {
      this.#isAsking = false
    }
  }

  #pass({ nextOffset: toOffset, epoch }: RangeCopy): void {
    const { log, end, topic, index: partition, leaderId: leader } = this.#owner
    this.#deps.logger.warn('Continuing after records that the leader has lost', {
      event: 'replica.lost_range_passed',
      ...{ topic, partition, leader, fromOffset: log.logEndOffset, toOffset },
    })
    end.repair(async () => {
      this.#isPassing = true
      try {
        await log.appendHole(toOffset, epoch)
        await this.#checkpointed(toOffset)
      } catch (error) {
        if (!(error instanceof StorageError) || log.isFailed) throw error
      } finally {
        this.#isPassing = false
      }
    })
  }

  /** Above the recovery point, recovery would take the hole for a torn write and truncate there. */
  async #checkpointed(offset: number): Promise<void> {
    const { log } = this.#owner
    const isOpen = () => this.#owner.state === 'truncating' && !log.isClosed && !log.isFailed
    while (isOpen() && log.savedRecoveryPoint < Math.min(offset, log.logEndOffset)) {
      await delay(this.#deps.clock, CHECKPOINT_POLL_MS)
    }
  }

  #verify(nodeId: number, fromOffset: number, toOffset: number): Promise<RangeCopy> {
    const { topicId, index: partition } = this.#owner
    const range = { fromOffset, toOffset }
    return this.#deps.readRange(nodeId, { topicId, partition, ...range, isVerifyOnly: true })
  }
}
