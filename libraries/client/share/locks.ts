/**
 * The records of one partition that a share consumer has acquired, and the acknowledgements that it
 * has yet to send for them.
 *
 * Invariants: nothing is sent for a delivery whose lock is lost, because the member may acquire the
 * same record again, and the broker would apply the acknowledgement to the new delivery. After any
 * failure, the member disowns all records that it does not hold, because a broker that keeps locks
 * would otherwise extend those of a lost response along with the others.
 */
import { INVALID_RECORD_STATE } from '../../../base/wire/errors.ts'
import { RECONNECT_MS } from '../../../base/wire/queue/share-topics.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'

/** The acknowledgement types of KIP-932 and KIP-1222. Disowning is a kind of release. */
const TYPES = { gap: 0, accept: 1, fail: 1, release: 2, reject: 3, renew: 4, disown: 2 } as const

/** How long the member may need to notice a closed connection, and an expired lock. */
const NOTICE_MS = 250
const OFFSET_LIMIT = Number.MAX_SAFE_INTEGER

/** `fail` accepts a record whose dead letter the consumer has written. */
export type Outcome = 'accept' | 'release' | 'reject' | 'fail'

/** Changes what a release does. Only a broker that keeps locks applies it. */
export interface Release {
  /** Replaces the group's backoff. */
  readonly delayMs: number
  /** If true, the delivery does not count. */
  readonly isPostponed: boolean
}

/** What a broker says about a delivery. */
export interface Grant {
  /** Starts at 1. */
  readonly deliveryCount: number
  /** Whether the lock outlasts the connection and the leader, as it does on Odradek. */
  readonly isKept: boolean
  /** Whether the previous holder disappeared. Known only if the lock is kept. */
  readonly wasAbandoned: boolean
}

/** One delivery of a record. Its lock is renewed until it is acknowledged or lost. */
export interface Lock extends Grant {
  readonly offset: number
  readonly isLost: boolean
  /** The monotonic time from which the lock is in doubt, unless it is renewed. */
  readonly untilMs: number
  /** Called once if the lock is lost before `acknowledge` is called. */
  onLost: (() => void) | undefined
  /** Called once if the leader may have released the record, but has not said so. */
  onDoubt: (() => void) | undefined
  /** Set when the job is cancelled. The lock is still held, and any end of it is final. */
  readonly isCancelled: boolean
  onCancelled: (() => void) | undefined
  /** Resolves with true when the broker confirms, or with false if the lock is lost first. */
  acknowledge(outcome: Outcome, release?: Release): Promise<boolean>
}

/** The two are separate so that a lock can be kept without keeping the record in memory. */
export interface Delivery {
  readonly record: ConsumedRecord
  readonly topicId: string
  readonly lock: Lock
}

export interface Acknowledgement {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly type: keyof typeof TYPES
  /** Undefined for a gap, and for disowned records. */
  readonly lock: HeldLock | undefined
  readonly release?: Release | undefined
}

/** When the broker granted or renewed a lock, by the monotonic clock, and for how long. */
export interface Lease {
  readonly sinceMs: number
  readonly durationMs: number
}

export interface Extensions {
  readonly isThrottled: boolean
  /** When the keep-alive thread last extended all locks. */
  readonly extendedMs: number
}

const NO_EXTENSIONS: Extensions = { isThrottled: false, extendedMs: Number.NEGATIVE_INFINITY }

class HeldLock implements Lock {
  readonly offset: number
  readonly deliveryCount: number
  readonly isKept: boolean
  readonly wasAbandoned: boolean
  readonly #enqueue: (acknowledgement: Acknowledgement) => void
  /** A change of the group's lock duration affects a lock only from its next renewal. */
  lease: Lease
  /** The part of the lease in which the member could not have renewed it. */
  excusedMs = 0
  /** The part of that for which the broker has extended the lock because of a quota. */
  throttledMs = 0
  /** When the leader releases the record because the connection has closed. */
  reconnectByMs = Number.POSITIVE_INFINITY
  isLost = false
  isCancelled = false
  onCancelled: (() => void) | undefined
  onLost: (() => void) | undefined
  onDoubt: (() => void) | undefined
  /** Defined once `acknowledge` has been called. */
  confirm: ((isConfirmed: boolean) => void) | undefined

  constructor(
    offset: number,
    grant: Grant,
    lease: Lease,
    enqueue: (acknowledgement: Acknowledgement) => void,
  ) {
    this.offset = offset
    this.deliveryCount = grant.deliveryCount
    this.isKept = grant.isKept
    this.wasAbandoned = grant.wasAbandoned
    this.lease = lease
    this.#enqueue = enqueue
  }

  get untilMs(): number {
    return Math.min(this.lease.sinceMs + this.safeMs, this.reconnectByMs)
  }

  /** The lease without its end, in which the next check could come after another delivery. */
  get safeMs(): number {
    const { durationMs } = this.lease
    return durationMs - Math.min(NOTICE_MS, durationMs / 8)
  }

  acknowledge(type: Outcome, release?: Release): Promise<boolean> {
    if (this.isLost || this.confirm !== undefined) return Promise.resolve(false)
    return new Promise((resolve) => {
      this.confirm = resolve
      this.#enqueue({
        firstOffset: this.offset,
        lastOffset: this.offset,
        type,
        lock: this,
        release,
      })
    })
  }
}

export class PartitionLocks {
  /** The node whose session sends the acknowledgements. */
  nodeId = -1
  readonly #held = new Map<number, HeldLock>()
  readonly #enqueue: (acknowledgement: Acknowledgement) => void
  #queued: Acknowledgement[] = []
  /** Acknowledgements that were rejected together, and are sent again one by one. */
  #suspects: Acknowledgement[] = []
  #isRenewalDue = false
  #wasFetched = false
  /** Whether the last leader to receive acknowledgements keeps locks. */
  #areKept = false
  /** True if the broker may have locks of this member that are not in `#held`. */
  #hasFailed = false
  #disownments = 0

  /** `onQueued` is called when there is a new acknowledgement to send. */
  constructor(onQueued: () => void) {
    this.#enqueue = (acknowledgement) => {
      this.#queued.push(acknowledgement)
      onQueued()
    }
  }

  get isEmpty(): boolean {
    return this.#held.size === 0 && !this.hasAcknowledgements && !this.mustDisown
  }

  get mustDisown(): boolean {
    return this.#hasFailed && this.#areKept
  }

  /**
   * How often the member has disowned records. If that changes during a fetch from the previous
   * leader, the next leader releases the records in the response, so they must not be acquired.
   */
  get disownments(): number {
    return this.#disownments
  }

  get hasAcknowledgements(): boolean {
    return this.#queued.length > 0 || this.mayRenew
  }

  /** True if `take` may return renewals, which a request that fetches records cannot carry. */
  get mayRenew(): boolean {
    return this.#isRenewalDue || this.#suspects.length > 0
  }

  /** Called before a fetch is sent. */
  onFetch(): void {
    this.#wasFetched = true
  }

  acquire(offset: number, grant: Grant, lease: Lease): Lock {
    const expired = this.#held.get(offset)
    if (expired !== undefined) this.#lose(expired)
    const lock = new HeldLock(offset, grant, lease, this.#enqueue)
    this.#held.set(offset, lock)
    return lock
  }

  onCancelled(offset: number): void {
    const lock = this.#held.get(offset)
    if (lock === undefined || lock.isCancelled) return
    lock.isCancelled = true
    if (lock.confirm === undefined) lock.onCancelled?.()
  }

  /** Reports acquired offsets that have no record, such as transaction markers. */
  addGap(firstOffset: number, lastOffset: number): void {
    this.#enqueue({ firstOffset, lastOffset, type: 'gap', lock: undefined })
  }

  /**
   * Renews after a third of the lock duration, and gives up the locks that have expired. After
   * `excusedMs` in which no request could be sent, the broker decides whether they have, and
   * until then a lock that nothing has extended is in doubt.
   */
  check(
    nowMs: number,
    excusedMs = 0,
    { isThrottled, extendedMs }: Extensions = NO_EXTENSIONS,
  ): void {
    for (const lock of this.#held.values()) {
      if (lock.confirm !== undefined) continue
      const { sinceMs, durationMs } = lock.lease
      lock.excusedMs += Math.min(excusedMs, nowMs - sinceMs)
      if (isThrottled) lock.throttledMs += Math.min(excusedMs, nowMs - sinceMs)
      const isOverdue = nowMs >= Math.max(sinceMs + lock.throttledMs, extendedMs) + lock.safeMs
      if (isOverdue || nowMs - lock.excusedMs >= lock.reconnectByMs) {
        lock.onDoubt?.()
        lock.onDoubt = undefined
      }
      if (nowMs - sinceMs - lock.excusedMs >= durationMs) {
        this.#hasFailed = true
        this.#lose(lock)
      } else if (nowMs - sinceMs >= durationMs / 3) this.#isRenewalDue = true
    }
  }

  /** Removes and returns the acknowledgements for the next request, in offset order. */
  take(brokerKeepsLocks = false): Acknowledgement[] {
    this.#areKept = brokerKeepsLocks
    for (let one = this.#suspects.shift(); one !== undefined; one = this.#suspects.shift()) {
      if (one.lock?.isLost !== true) return [one]
    }
    const taken = this.#queued.filter(({ lock }) => lock?.isLost !== true)
    this.#queued = []
    if (this.#isRenewalDue) {
      for (const [offset, lock] of this.#held) {
        if (lock.confirm !== undefined) continue
        taken.push({ firstOffset: offset, lastOffset: offset, type: 'renew', lock })
      }
    }
    this.#isRenewalDue = false
    const disowned = this.mustDisown ? this.#allBut(taken) : []
    if (disowned.length > 0) this.#disownments++
    this.#hasFailed = false
    return taken.concat(disowned).sort(byOffset)
  }

  /** Disowns every offset that is neither held nor in one of the acknowledgements. */
  #allBut(taken: readonly Acknowledgement[]): Acknowledgement[] {
    const held = Array.from(this.#held.keys(), (at) => ({ firstOffset: at, lastOffset: at }))
    const end = { firstOffset: OFFSET_LIMIT, lastOffset: OFFSET_LIMIT }
    const disowned: Acknowledgement[] = []
    let firstOffset = 0
    for (const known of [...held, ...taken, end].sort(byOffset)) {
      const lastOffset = known.firstOffset - 1
      if (firstOffset <= lastOffset)
        disowned.push({ firstOffset, lastOffset, type: 'disown', lock: undefined })
      firstOffset = Math.max(firstOffset, known.lastOffset + 1)
    }
    return disowned
  }

  /** Applies the broker's response to acknowledgements. The renewed locks get `lease`. */
  settle(sent: readonly Acknowledgement[], errorCode: number, lease: Lease): void {
    this.#hasFailed ||= errorCode !== 0
    // One expired lock fails all the acknowledgements of its partition.
    if (errorCode === INVALID_RECORD_STATE && sent.length > 1) {
      this.#suspects = this.#suspects.concat(sent.filter(({ type }) => type !== 'disown'))
      return
    }
    for (const { lock, type } of sent) {
      if (lock === undefined || lock.isLost) continue
      if (errorCode !== 0) this.#lose(lock)
      else if (type === 'renew') {
        lock.lease = lease
        lock.excusedMs = lock.throttledMs = 0
        lock.reconnectByMs = Number.POSITIVE_INFINITY
      } else {
        this.#held.delete(lock.offset)
        lock.confirm!(true)
      }
    }
  }

  /**
   * Called when the session or the leader is gone, with the acknowledgements that were in flight.
   * Locks that the broker keeps are renewed or acknowledged again, and the others are lost.
   */
  interrupt(sent: readonly Acknowledgement[] = []): void {
    this.#hasFailed = this.#wasFetched
    for (const lock of this.#held.values()) if (!lock.isKept) this.#lose(lock)
    this.#queued = [...this.#queued, ...this.#suspects, ...sent].filter(
      ({ lock, type }) => type !== 'renew' && lock?.isLost === false,
    )
    this.#suspects = []
    this.#isRenewalDue = this.#held.size > 0
  }

  /** Called when the connection to the leader has closed. The leader may have seen that too. */
  onDisconnected(nowMs: number): void {
    for (const lock of this.#held.values()) {
      // The time that was excused before does not postpone this.
      const byMs = nowMs - lock.excusedMs + RECONNECT_MS - NOTICE_MS
      lock.reconnectByMs = Math.min(lock.reconnectByMs, byMs)
    }
  }

  /** Called when that leader has been replaced. Its successor restores the locks. */
  onLeaderGone(): void {
    for (const lock of this.#held.values()) lock.reconnectByMs = Number.POSITIVE_INFINITY
  }

  loseAll(): void {
    this.#hasFailed = false
    this.#queued = []
    this.#suspects = []
    this.#isRenewalDue = false
    for (const lock of this.#held.values()) this.#lose(lock)
  }

  #lose(lock: HeldLock): void {
    this.#held.delete(lock.offset)
    lock.isLost = true
    if (lock.confirm === undefined) lock.onLost?.()
    else lock.confirm(false)
  }
}

function byOffset(
  a: { readonly firstOffset: number },
  b: { readonly firstOffset: number },
): number {
  return a.firstOffset - b.firstOffset
}

interface AcknowledgementBatch {
  readonly firstOffset: number
  lastOffset: number
  readonly acknowledgeTypes: number[]
  readonly releaseDelayMs: number
  readonly isPostponed: boolean
  readonly isDisowned: boolean
  readonly isFailed: boolean
}

/** Converts sorted acknowledgements to the wire format, merging neighbours of the same type. */
export function batchesOf(acknowledgements: readonly Acknowledgement[]) {
  const batches: AcknowledgementBatch[] = []
  for (const { firstOffset, lastOffset, type, release } of acknowledgements) {
    const { delayMs: releaseDelayMs = -1, isPostponed = false } = release ?? {}
    const isDisowned = type === 'disown'
    const isFailed = type === 'fail'
    const last = batches.at(-1)
    const isAlike =
      last?.acknowledgeTypes[0] === TYPES[type] &&
      last.releaseDelayMs === releaseDelayMs &&
      last.isPostponed === isPostponed &&
      last.isDisowned === isDisowned &&
      last.isFailed === isFailed
    if (isAlike && last.lastOffset === firstOffset - 1) last.lastOffset = lastOffset
    else {
      const acknowledgeTypes = [TYPES[type]]
      batches.push({
        firstOffset,
        lastOffset,
        acknowledgeTypes,
        releaseDelayMs,
        isPostponed,
        isDisowned,
        isFailed,
      })
    }
  }
  return batches
}
