/**
 * After all nodes were down, no node knows what was committed last, and the disk of the first one
 * that may lead may have lost some of it. So a leader that has not followed since its process began
 * gives way to a follower that has all it has itself, and more. After a crash it
 * first gives the others some time to come back.
 *
 * Invariant: while that is not decided the leader takes no record, so the other one lacks none.
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { Subscribe } from './messages.ts'
import type { Leadership } from './role.ts'

const SHOWN_WITHIN_MS = 5000

/** The replica. */
export interface Yielder {
  readonly log: PartitionLog
  readonly leaderEpoch: number
  /** Has the other one lead, if its log holds all of this one. False: it does not, or can't. */
  yieldTo(nodeId: number): Promise<boolean>
  /** It leads on: the subscriptions of followers that had to wait go on. */
  onYieldRefused(): void
}

/** Replicas that have not shown what they have since a crash, and until when they may. */
interface Awaited {
  readonly ids: Set<number>
  /** Each of them has all that was acknowledged. */
  readonly isOneEnough: boolean
  readonly untilMs: number
}

export class Yielding {
  readonly #owner: Yielder
  #hasFollowed = false
  /** In which the others were asked. */
  #epoch = -1
  readonly #asked = new Set<number>()
  #isUnderWay = false
  /** In which a reader had more than the log, and since when. */
  #questionedEpoch = -1
  #questionedMs = 0
  #hasLed = false
  #awaited: Awaited | undefined

  constructor(owner: Yielder) {
    this.#owner = owner
  }

  get isUnderWay(): boolean {
    return this.#isUnderWay && this.#epoch === this.#owner.leaderEpoch
  }

  /**
   * As the leader: no other replica will lead for having more. Asked for a reader that has more:
   * from then on the followers have some time to show what they have.
   */
  isOver(clock: Clock): boolean {
    const { leaderEpoch, log } = this.#owner
    if (this.#hasFollowed || log.latestEpoch === leaderEpoch) return true
    const nowMs = clock.monotonicMs()
    if (this.#questionedEpoch !== leaderEpoch) {
      this.#questionedEpoch = leaderEpoch
      this.#questionedMs = nowMs
    }
    return !this.isUnderWay && nowMs - this.#questionedMs >= SHOWN_WITHIN_MS
  }

  /** A start can't tell what its disk has lost of the last seconds before a crash. */
  onLeadingAfterCrash(leadership: Leadership, minIsr: number, clock: Clock): void {
    const { leaderId, leaderEpoch, replicas, isr, eligible = [] } = leadership
    const isFirst = !this.#hasLed && !this.#hasFollowed
    this.#hasLed = true
    if (!isFirst || leaderEpoch === 0 || isr.length > 1) return
    // Where a leader may acknowledge alone, the metadata do not keep which others have everything.
    const isOneEnough = minIsr > 1
    const ids = new Set(isOneEnough ? eligible : replicas.filter((id) => id !== leaderId))
    this.#awaited = { ids, isOneEnough, untilMs: clock.monotonicMs() + SHOWN_WITHIN_MS }
  }

  /** As the leader: a follower has said where its log ends. */
  onShown(followerId: number): void {
    const awaited = this.#awaited
    if (awaited?.ids.delete(followerId) === true && awaited.isOneEnough) this.#awaited = undefined
  }

  /** As the leader: a record taken now could take the offset of one that another replica has. */
  holdsWrites(clock: Clock): boolean {
    const awaited = this.#awaited
    if (awaited !== undefined) {
      if (awaited.ids.size > 0 && clock.monotonicMs() < awaited.untilMs) return true
      this.#awaited = undefined
    }
    return this.isUnderWay
  }

  /** Its log was compared with a leader's. */
  onFollowed(): void {
    this.#hasFollowed = true
    this.#awaited = undefined
  }

  /** As the leader. True: the follower has to wait, and may lead soon. */
  mustWait(followerId: number, { leaderEpoch, position, fetchOffset }: Subscribe): boolean {
    assert(leaderEpoch === this.#owner.leaderEpoch, 'a follower of this leader')
    if (this.isUnderWay) return true
    const { log } = this.#owner
    // A follower whose start truncated its log reports position 0, but may still have the most.
    const endOffset = position === 0 ? fetchOffset : position
    if (this.#hasFollowed || endOffset <= log.logEndOffset) return false
    // It has written since: no other replica has that.
    if (log.latestEpoch === leaderEpoch) return false
    if (this.#epoch !== leaderEpoch) this.#asked.clear()
    this.#epoch = leaderEpoch
    if (this.#asked.has(followerId)) return false
    this.#asked.add(followerId)
    this.#isUnderWay = true
    void this.#owner.yieldTo(followerId).then((isDone) => {
      if (isDone || this.#epoch !== leaderEpoch) return
      this.#isUnderWay = false
      if (this.#owner.leaderEpoch === leaderEpoch) this.#owner.onYieldRefused()
    })
    return true
  }
}
