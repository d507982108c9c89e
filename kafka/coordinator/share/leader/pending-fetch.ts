/** The fetching half of a ShareFetch request, which waits until it has acquired records. */

import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../../../base/wire/errors.ts'
import type { ShareFetchRequest } from '../../../../base/wire/messages/78-share-fetch.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'
import type { Delivery, FetchBudget } from './delivery.ts'
import type { LedPartition } from './led-partition.ts'
import type { DelayedFetch, SessionPartition, ShareSession } from './session.ts'

/** The records or the error code of each partition that has either. */
export type Fetched = Map<SessionPartition, Delivery | number>

export interface FetchOptions
  extends Pick<ShareFetchRequest, 'maxWaitMs' | 'minBytes' | 'maxBytes' | 'maxRecords'> {
  readonly isStrict: boolean
  /** If true, the request waits only for reads from disk, because its response has other news. */
  readonly isHurried: boolean
  mayRead(topicId: string): boolean
}

export class PendingFetch implements DelayedFetch {
  readonly #session: ShareSession
  readonly #options: FetchOptions
  readonly #timers: Timers
  readonly #resolve: (fetched: Fetched) => void
  readonly #budget: FetchBudget
  readonly #fetched: Fetched = new Map()
  /** The partitions that are neither drained nor failed. */
  readonly #watched = new Map<SessionPartition, LedPartition>()
  readonly #timeout = new ScheduledTask(() => this.#expire())
  #minBytes: number
  #hasNewError = false

  constructor(
    session: ShareSession,
    options: FetchOptions,
    timers: Timers,
    resolve: (fetched: Fetched) => void,
  ) {
    this.#session = session
    this.#options = options
    this.#timers = timers
    this.#resolve = resolve
    this.#minBytes = options.minBytes
    this.#budget = {
      memberId: session.memberId,
      isStrict: options.isStrict,
      keepsLocks: session.keepsLocks,
      records: options.maxRecords,
      bytes: options.maxBytes,
      isUnused: true,
      holdsSuspect: () => session.holdsSuspect(),
    }
  }

  start(): void {
    const session = this.#session
    for (const entry of session.due) this.#watch(entry)
    if (this.#options.maxWaitMs <= 0) this.#minBytes = 0
    this.#acquire(this.#watched.keys())
    if (this.#isComplete() || this.#options.maxWaitMs <= 0) this.finish()
    else {
      session.delayed = this
      this.#timers.set(this.#timeout, this.#options.maxWaitMs)
    }
  }

  onRecords(entry: SessionPartition): void {
    this.#watch(entry)
    // Opening a partition can close its predecessor, whose signal may have finished this fetch.
    if (this.#session.delayed !== this) return
    if (this.#watched.has(entry)) this.#acquire(this.#minBytes > 1 ? this.#watched.keys() : [entry])
    if (this.#isComplete()) this.finish()
  }

  #watch(entry: SessionPartition): void {
    const isAllowed = this.#options.mayRead(entry.key.topicId)
    const partition = isAllowed ? this.#session.open(entry) : TOPIC_AUTHORIZATION_FAILED
    this.#watched.delete(entry)
    if (typeof partition === 'number') this.#fail(entry, partition)
    else if (partition.isDrained && entry.reportedError === NONE) this.#session.due.delete(entry)
    else this.#watched.set(entry, partition)
  }

  /** An error that the client already knows does not end the wait, or the client would spin. */
  #fail(entry: SessionPartition, errorCode: number): void {
    this.#fetched.set(entry, errorCode)
    if (entry.reportedError !== errorCode) this.#hasNewError = true
  }

  #acquire(entries: Iterable<SessionPartition>): void {
    if (this.#minBytes > 1) {
      let bytes = 0
      for (const partition of this.#watched.values()) bytes += partition.availableBytes()
      if (bytes < this.#minBytes) return
    }
    for (const entry of entries) {
      if (this.#budget.records <= 0) return
      const partition = this.#watched.get(entry)!
      const delivery = partition.acquire(this.#budget)
      if (delivery !== undefined) this.#fetched.set(entry, delivery)
      else if (partition.readError !== NONE) this.#fail(entry, partition.readError)
    }
  }

  #isComplete(): boolean {
    if (!this.#budget.isUnused || this.#hasNewError) return true
    return this.#options.isHurried && !this.#watched.values().some((one) => one.isReading)
  }

  #expire(): void {
    if (this.#minBytes > 1) {
      this.#minBytes = 0
      this.#acquire(this.#watched.keys())
    }
    this.finish()
  }

  finish(): void {
    this.#session.delayed = undefined
    this.#timers.cancel(this.#timeout)
    for (const entry of this.#watched.keys()) entry.reportedError = NONE
    const { due } = this.#session
    for (const [entry, result] of this.#fetched) {
      if (typeof result === 'number') entry.reportedError = result
      // The other partitions go first in the next fetch.
      due.delete(entry)
      due.add(entry)
    }
    this.#resolve(this.#fetched)
  }
}
