/**
 * After a full cluster outage, no node knows which records were committed last, and the first
 * leader may have lost some of them. A leader that has not been a follower since it started
 * therefore hands leadership over to any follower that has all of its records and more. After a
 * crash, the leader first gives the other replicas time to reconnect.
 *
 * Such a leader also hands over if followers cannot get past a hole in records that were never
 * committed, because no repair can fill it. The leader then truncates those records as a follower.
 *
 * Invariant: the leader accepts no writes until the handover is decided, so the follower that takes
 * over has every record that the leader may have acknowledged.
 */

import { assert } from '../../base/assert.ts'
import type { Leadership, Replica, ReplicaDeps } from '../role.ts'
import type { Subscribe } from '../stream/messages.ts'

const REPORT_TIMEOUT_MS = 5000

/** The replicas that have not reported their log end since a crash, and their deadline. */
interface Awaited {
  readonly ids: Set<number>
  /** True if every replica in `ids` has all acknowledged records, so one report is enough. */
  readonly isOneEnough: boolean
  readonly untilMs: number
}

export class Handover {
  readonly #owner: Replica
  readonly #deps: ReplicaDeps
  readonly #onRejected: () => void
  #hasFollowed = false
  /** The epoch in which the nodes in `#asked` were offered the leadership. */
  #epoch = -1
  readonly #asked = new Set<number>()
  #isInProgress = false
  /** The epoch in which a consumer first asked for an offset past the log end. */
  #questionedEpoch = -1
  #questionedMs = 0
  /** The epoch in which this leader offered to give up the records after a hole. */
  #givenUpEpoch: number | undefined
  #hasLed = false
  #awaited: Awaited | undefined

  /** `onRejected` is called if the replica remains the leader, so that followers can proceed. */
  constructor(owner: Replica, deps: ReplicaDeps, onRejected: () => void) {
    this.#deps = deps
    this.#onRejected = onRejected
    this.#owner = owner
  }

  get isInProgress(): boolean {
    return this.#isInProgress && this.#epoch === this.#owner.leaderEpoch
  }

  /**
   * Whether this log is about to be truncated to match the successor's. Until then it is the longer
   * one, and the successor must not hand the leadership back.
   */
  get hasGivenUpEnd(): boolean {
    return this.#givenUpEpoch === this.#owner.leaderEpoch - 1
  }

  /**
   * Returns true once it is certain that no replica with a longer log will take over. Called when a
   * consumer asks for an offset past the log end. The first such call in an epoch gives the
   * followers REPORT_TIMEOUT_MS to report their log end offsets.
   */
  isOver(): boolean {
    const { leaderEpoch, log } = this.#owner
    if (this.#hasFollowed || log.latestEpoch === leaderEpoch) return true
    const nowMs = this.#deps.clock.monotonicMs()
    if (this.#questionedEpoch !== leaderEpoch) {
      this.#questionedEpoch = leaderEpoch
      this.#questionedMs = nowMs
    }
    return !this.isInProgress && nowMs - this.#questionedMs >= REPORT_TIMEOUT_MS
  }

  /** Starts waiting for other replicas, since a crash may have lost the latest records here. */
  onLeadingAfterCrash(leadership: Leadership, minIsr: number): void {
    const { leaderId, leaderEpoch, replicas, isr, eligible = [] } = leadership
    const isFirst = !this.#hasLed && !this.#hasFollowed
    this.#hasLed = true
    if (!isFirst || leaderEpoch === 0 || isr.length > 1) return
    const others = replicas.filter((id) => id !== leaderId)
    // With min.insync.replicas=1, the metadata does not record which replicas have everything.
    let ids = new Set(minIsr > 1 ? eligible : others)
    let isOneEnough = minIsr > 1
    // No replica is known to be complete, so any that is running may have what this one has lost.
    if (ids.size === 0 && this.#owner.log.integrity.has('uncertain-end')) {
      ids = new Set(others.filter((id) => this.#deps.isServing?.(id)))
      isOneEnough = false
    }
    this.#awaited = {
      ids,
      isOneEnough,
      untilMs: this.#deps.clock.monotonicMs() + REPORT_TIMEOUT_MS,
    }
  }

  /** Called on the leader when a follower reports its log end offset. */
  onEndReported(followerId: number): void {
    const awaited = this.#awaited
    if (awaited?.ids.delete(followerId) === true && awaited.isOneEnough) awaited.ids.clear()
  }

  /**
   * Whether writes must be rejected, because they could reuse offsets that another replica has, or
   * would rule out a handover at a hole that the followers have yet to reach.
   */
  holdsWrites(): boolean {
    const awaited = this.#awaited
    if (awaited !== undefined) {
      const { log, watermark } = this.#owner
      const isUndecided =
        awaited.ids.size > 0 || log.integrity.readLimit(watermark.sure) < log.logEndOffset
      // Mutation test: ack-before-replicas-return
      if (isUndecided && this.#deps.clock.monotonicMs() < awaited.untilMs) return true
      this.#awaited = undefined
    }
    return this.isInProgress
  }

  /** Called once this replica's log has been checked against a leader's. */
  onFollowed(): void {
    this.#hasFollowed = true
    this.#givenUpEpoch = undefined
    this.#awaited = undefined
  }

  /** Returns true if the follower has to wait because it may become the leader. */
  mustWait(followerId: number, { leaderEpoch, position, fetchOffset }: Subscribe): boolean {
    assert(leaderEpoch === this.#owner.leaderEpoch, 'the follower is in the current leader epoch')
    if (this.isInProgress) return true
    const { log } = this.#owner
    // A follower that truncated its log at startup reports position 0, but may have the longest
    // log.
    const endOffset = position === 0 ? fetchOffset : position
    if (this.#hasFollowed || endOffset <= log.logEndOffset) return false
    // This leader has already written in its epoch, and no other replica has those records.
    if (log.latestEpoch === leaderEpoch) return false
    if (this.#epoch === leaderEpoch && this.#asked.has(followerId)) return false
    this.#offer(followerId)
    this.#asked.add(followerId)
    return true
  }

  /** Called when a follower whose log matches this one resumes at `offset`. */
  onAdmitted(followerId: number, offset: number): void {
    const { log, leaderEpoch, watermark } = this.#owner
    const isStuck = log.integrity.readLimit(offset) <= offset && offset >= watermark.sure
    if (!isStuck || this.isInProgress || log.latestEpoch === leaderEpoch) return
    this.#offer(followerId, offset)
  }

  #offer(followerId: number, endOffset?: number): void {
    const { leaderEpoch } = this.#owner
    if (this.#epoch !== leaderEpoch) this.#asked.clear()
    this.#epoch = leaderEpoch
    this.#isInProgress = true
    this.#givenUpEpoch = endOffset === undefined ? undefined : leaderEpoch
    void this.#deps.onYield(this.#owner, followerId, endOffset).then((isDone) => {
      if (isDone || this.#epoch !== leaderEpoch) return
      this.#isInProgress = false
      this.#givenUpEpoch = undefined
      if (this.#owner.leaderEpoch === leaderEpoch) this.#onRejected()
    })
  }
}
