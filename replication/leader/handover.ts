/**
 * After a full cluster outage, no node knows which records were committed last, and the first
 * leader may have lost some of them. A leader that has not been an in-sync follower since it
 * started therefore hands leadership over to any follower that has all of its records and more.
 * After a crash, the leader first gives the other replicas time to reconnect. If it loses the
 * leadership during that time, it waits again when it is re-elected.
 *
 * Such a leader also hands over if followers cannot get past a hole in records that were never
 * committed, because no repair can fill it. The leader then truncates those records as a follower.
 *
 * Invariant: the leader accepts no writes until the handover is decided, so the follower that takes
 * over has every record that the leader may have acknowledged. The ISR does not grow until then
 * either, so the metadata keeps listing the replicas that may have more.
 */

import { assert } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import type { Leadership, Replica, ReplicaDeps } from '../role.ts'
import type { Subscribe } from '../stream/messages.ts'

const REPORT_TIMEOUT_MS = 5000
const OFFER_BACKOFF_MS = 100

/** The replicas that may have more records than this one after a crash, and their deadline. */
interface Awaited {
  readonly ids: Set<number>
  readonly untilMs: number
}

interface HandoverOwner extends Replica {
  /** Called if the replica remains the leader, so that followers can proceed. */
  onHandoverRejected(): void
}

export class Handover {
  readonly #owner: HandoverOwner
  readonly #deps: ReplicaDeps
  /** The replica has been an in-sync follower since the process started. */
  #hasFollowed = false
  /** The epoch in which the nodes in `#asked` were offered the leadership. */
  #epoch = -1
  #asked: Set<number> | undefined
  /** The followers whose offer was just rejected. The others get their turn meanwhile. */
  #backingOff: Map<number, Timer> | undefined
  #isInProgress = false
  /** The epoch in which a consumer first asked for an offset past the log end. */
  #questionedEpoch = -1
  #questionedMs = 0
  /** The epoch in which this leader offered to give up the records after a hole. */
  #givenUpEpoch: number | undefined
  /** The replica has led until the others had reported or their deadline had passed. */
  #hasWaited = false
  #awaited: Awaited | undefined

  constructor(owner: HandoverOwner, deps: ReplicaDeps) {
    this.#deps = deps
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

  /** Whether a crash may have lost records here that no comparison with others has ruled out. */
  get isUnconfirmed(): boolean {
    return this.#deps.hasCrashed && !this.#hasFollowed && !this.#hasWaited
  }

  /** Starts waiting for other replicas, if a crash may have lost the latest records here. */
  onLeading(leadership: Leadership, minIsr: number): void {
    const { leaderId, leaderEpoch, replicas, isr, eligible = [] } = leadership
    this.#awaited = undefined
    if (leaderEpoch === 0 || isr.length > 1) this.#hasWaited = true
    if (!this.isUnconfirmed) return
    const others = replicas.filter((id) => id !== leaderId)
    // With min.insync.replicas=1, the metadata does not record which replicas have everything.
    let ids = minIsr > 1 ? eligible : others
    // No replica is known to be complete, so any that is running may have what this one has lost.
    if (ids.length === 0 && this.#owner.log.integrity.has('uncertain-end')) {
      ids = others.filter((id) => this.#deps.isServing(id))
    }
    const untilMs = this.#deps.clock.monotonicMs() + REPORT_TIMEOUT_MS
    this.#awaited = { ids: new Set(ids), untilMs }
  }

  /** Called on the leader for a follower's log end. A longer log stays awaited until it leads. */
  onEndReported(followerId: number, subscribe: Subscribe): void {
    if (!this.#isLonger(subscribe)) this.#awaited?.ids.delete(followerId)
  }

  /** A follower that truncated its log at startup reports position 0, but may have more. */
  #isLonger({ position, fetchOffset }: Subscribe): boolean {
    return (position === 0 ? fetchOffset : position) > this.#owner.log.logEndOffset
  }

  /**
   * Whether the leader must neither accept writes nor expand the ISR. A write could reuse offsets
   * that another replica has, or rule out a handover at a hole that the followers have yet to
   * reach. A larger ISR would make an incomplete follower eligible, and clear the ELR.
   */
  isPending(): boolean {
    if (this.isInProgress) return true
    const awaited = this.#awaited
    if (awaited === undefined) return false
    const { log, watermark } = this.#owner
    const isUndecided =
      awaited.ids.size > 0 || log.integrity.readLimit(watermark.sure) < log.logEndOffset
    // Mutation test: ack-before-replicas-return
    if (isUndecided && this.#deps.clock.monotonicMs() < awaited.untilMs) return true
    this.#awaited = undefined
    this.#hasWaited = true
    return false
  }

  /** Called once this replica's log has been checked against a leader's. */
  onFollowed(): void {
    this.#givenUpEpoch = undefined
    if (!this.#hasFollowed && this.#owner.isr.includes(this.#deps.nodeId)) this.onJoined()
  }

  /** Called when this replica is an in-sync follower. Until then, it may still be catching up. */
  onJoined(): void {
    this.#hasFollowed = true
  }

  /** Returns true if the follower has to wait because it may become the leader. */
  mustWait(followerId: number, subscribe: Subscribe): boolean {
    const { leaderEpoch } = subscribe
    assert(leaderEpoch === this.#owner.leaderEpoch, 'the follower is in the current leader epoch')
    if (this.isInProgress) return true
    const { log } = this.#owner
    if (this.#hasFollowed || !this.#isLonger(subscribe)) return false
    // This leader has already written in its epoch, and no other replica has those records.
    if (log.latestEpoch === leaderEpoch) return false
    // An offer may be rejected only for now, so it is repeated while the follower is awaited.
    const isAwaited = this.isPending() && this.#awaited?.ids.has(followerId) === true
    const wasAsked = this.#epoch === leaderEpoch && this.#asked?.has(followerId)
    if (wasAsked && !isAwaited) return false
    if (wasAsked && this.#backingOff?.has(followerId)) return true
    this.#offer(followerId)
    this.#asked ??= new Set()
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

  close(): void {
    for (const timer of this.#backingOff?.values() ?? []) timer.cancel()
  }

  #offer(followerId: number, endOffset?: number): void {
    const { leaderEpoch } = this.#owner
    if (this.#epoch !== leaderEpoch) this.#asked?.clear()
    this.#epoch = leaderEpoch
    this.#isInProgress = true
    this.#givenUpEpoch = endOffset === undefined ? undefined : leaderEpoch
    const reconsider = () => {
      if (this.#owner.leaderEpoch === leaderEpoch) this.#owner.onHandoverRejected()
    }
    void this.#deps.onYield(this.#owner, followerId, endOffset).then((isDone) => {
      if (isDone || this.#epoch !== leaderEpoch) return
      this.#isInProgress = false
      this.#givenUpEpoch = undefined
      if (this.#awaited?.ids.has(followerId) && this.#owner.state !== 'closed') {
        this.#backingOff ??= new Map()
        this.#backingOff.get(followerId)?.cancel()
        const timer = this.#deps.clock.after(OFFER_BACKOFF_MS, () => {
          this.#backingOff?.delete(followerId)
          reconsider()
        })
        this.#backingOff.set(followerId, timer)
      }
      reconsider()
    })
  }
}
