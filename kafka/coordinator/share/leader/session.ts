/**
 * A share session (KIP-932): the partitions that one member fetches from this node, and through
 * which it holds locks. The session ends with its connection, and so do the locks, unless the
 * member has asked to keep them.
 *
 * Invariant: a fetched partition that is not `due` was drained when it was last evaluated, and has
 * signalled nothing since.
 */

import { NONE } from '../../../../base/wire/errors.ts'
import type { RequestConnection } from '../../../api/request-context.ts'
import type { ShareKey } from '../records.ts'
import type { LedPartition, RecordWaiter } from './led-partition.ts'
import type { LedPartitions } from './led-partitions.ts'

export interface SessionPartition {
  readonly key: ShareKey
  /** False once the member has forgotten the partition. It may still hold records of it. */
  isFetched: boolean
  led: LedPartition | undefined
  /** The error in the last response. */
  reportedError: number
}

const EPOCH_MAX = 0x7fffffff
/** All partitions are evaluated this often, because a leader's lease expires silently. */
const SWEEP_MS = 500

/** A delayed ShareFetch request. */
export interface DelayedFetch {
  onRecords(entry: SessionPartition): void
  finish(): void
}

export class ShareSession implements RecordWaiter {
  readonly groupId: string
  readonly memberId: string
  readonly partitions = new Map<string, SessionPartition>()
  /** The epoch of the next request. */
  epoch = 0
  /** The partitions that a fetch evaluates, beginning with the one that has waited longest. */
  readonly due = new Set<SessionPartition>()
  fetchNumber = 0
  isClosed = false
  keepsLocks = false
  delayed: DelayedFetch | undefined
  #sweepAtMs = 0
  #topicIds: readonly string[] | undefined
  readonly #led: LedPartitions
  #connection: RequestConnection | undefined
  #unwatch: (() => void) | undefined

  constructor(groupId: string, memberId: string, led: LedPartitions) {
    this.groupId = groupId
    this.memberId = memberId
    this.#led = led
  }

  /**
   * A member that keeps its locks opens its session again on each connection. Epochs then repeat,
   * so a late request from an earlier connection could release the records acquired since.
   */
  isFenced(connection: RequestConnection | undefined): boolean {
    return this.keepsLocks && connection !== this.#connection
  }

  /** Accepts a request. `onDisconnect` is called if the session's latest connection closes. */
  advance(connection: RequestConnection | undefined, onDisconnect: () => void): void {
    this.delayed?.finish()
    this.epoch = this.epoch === EPOCH_MAX ? 1 : this.epoch + 1
    if (connection === this.#connection) return
    this.#unwatch?.()
    this.#connection = connection
    this.#unwatch = connection?.watch?.((isClosed) => {
      if (isClosed) onDisconnect()
      else this.delayed?.finish()
    })
  }

  get topicIds(): readonly string[] {
    this.#topicIds ??= [...new Set(Array.from(this.partitions.values(), ({ key }) => key.topicId))]
    return this.#topicIds
  }

  /** Makes all partitions due if it is time to, or if some must report a revoked permission. */
  sweep(nowMs: number, mayRead: (topicId: string) => boolean): void {
    if (nowMs < this.#sweepAtMs && this.topicIds.every(mayRead)) return
    this.#sweepAtMs = nowMs + SWEEP_MS
    for (const entry of this.partitions.values()) if (entry.isFetched) this.due.add(entry)
  }

  onRecords({ key }: LedPartition): void {
    const entry = this.partitions.get(`${key.topicId}:${key.partition}`)
    if (!entry?.isFetched) return
    this.due.add(entry)
    this.delayed?.onRecords(entry)
  }

  /** Starts over with no partitions to fetch. The member keeps its locks. */
  restart(): void {
    this.epoch = 0
    for (const partition of this.partitions.values()) this.forget(partition.key)
  }

  add({ topicId, partition }: Omit<ShareKey, 'groupId'>): SessionPartition {
    const name = `${topicId}:${partition}`
    let entry = this.partitions.get(name)
    if (entry === undefined) {
      const key = { groupId: this.groupId, topicId, partition }
      entry = { key, isFetched: false, led: undefined, reportedError: NONE }
      this.partitions.set(name, entry)
      this.#topicIds = undefined
    }
    return entry
  }

  /**
   * Stops fetching a partition. Returns it if the member still holds records of it, or may hold
   * some from the previous leader, which is known only once the state is loaded.
   */
  forget({ topicId, partition }: Omit<ShareKey, 'groupId'>): LedPartition | undefined {
    const name = `${topicId}:${partition}`
    const entry = this.partitions.get(name)
    if (entry === undefined) return undefined
    entry.isFetched = false
    this.due.delete(entry)
    const isUnknown = this.keepsLocks && entry.led?.isClosed === false
    const holds = entry.led?.inFlight?.ranges.some(({ holder }) => holder === this.memberId)
    if (holds ?? isUnknown) return entry.led
    entry.led?.release(this)
    entry.led = undefined
    this.partitions.delete(name)
    this.#topicIds = undefined
    return undefined
  }

  /** Returns the share-partition, or an error code if this node cannot serve it. */
  open(entry: SessionPartition): LedPartition | number {
    const { led } = entry
    if (led?.isClosed === false && led.replica.reads.checkReader(-1) === NONE) return led
    const opened = this.#led.open(entry.key)
    if (typeof opened === 'number') return opened
    entry.led = opened
    opened.retain(this)
    return opened
  }

  extendLocks(extraMs: number): void {
    for (const { led } of this.partitions.values()) led?.state?.extendAll(this.memberId, extraMs)
  }

  holdsSuspect(): boolean {
    return this.partitions.values().some(({ led }) => led?.state?.holdsSuspect(this.memberId))
  }

  close(isOrderly: boolean): void {
    this.isClosed = true
    this.delayed?.finish()
    this.#unwatch?.()
    for (const { led } of this.partitions.values()) {
      led?.unlock(this.memberId, isOrderly)
      led?.release(this)
    }
    this.partitions.clear()
    this.#topicIds = undefined
  }
}
