/** The fetching half of a ShareFetch request, which waits until it has acquired records. */

import { NONE, TOPIC_AUTHORIZATION_FAILED } from '../../../../base/wire/errors.ts'
import type { ShareFetchRequest } from '../../../../base/wire/messages/78-share-fetch.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'
import type { Delivery, FetchBudget } from './delivery.ts'
import type { LedPartition, RecordWaiter } from './led-partition.ts'
import type { SessionPartition, ShareSession } from './session.ts'

/** The records or the error code of each partition that has either. */
export type Fetched = Map<SessionPartition, Delivery | number>

export interface FetchOptions
  extends Pick<ShareFetchRequest, 'maxWaitMs' | 'minBytes' | 'maxBytes' | 'maxRecords'> {
  readonly isStrict: boolean
  /** If true, the request waits only for reads from disk, because its response has other news. */
  readonly isHurried: boolean
  mayRead(topicId: string): boolean
}

export class PendingFetch implements RecordWaiter {
  readonly #session: ShareSession
  readonly #options: FetchOptions
  readonly #timers: Timers
  readonly #resolve: (fetched: Fetched) => void
  readonly #budget: FetchBudget
  readonly #fetched: Fetched = new Map()
  readonly #watched = new Map<LedPartition, SessionPartition>()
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
    const entries = [...session.partitions.values()].filter(({ isFetched }) => isFetched)
    const first = session.fetches++ % Math.max(1, entries.length)
    for (const entry of [...entries.slice(first), ...entries.slice(0, first)]) this.#watch(entry)
    if (this.#options.maxWaitMs <= 0) this.#minBytes = 0
    this.#acquire(this.#watched.keys())
    if (this.#isComplete() || this.#options.maxWaitMs <= 0) this.#finish()
    else {
      session.interrupt = () => this.#finish()
      this.#timers.set(this.#timeout, this.#options.maxWaitMs)
    }
  }

  onRecords(partition: LedPartition): void {
    const entry = this.#watched.get(partition)
    if (entry === undefined) return
    let current: LedPartition | undefined = partition
    if (partition.isClosed || partition.replica.reads.checkReader(-1) !== NONE) {
      this.#watched.delete(partition)
      partition.waiters.delete(this)
      current = this.#watch(entry)
    }
    if (current !== undefined) this.#acquire(this.#minBytes > 1 ? this.#watched.keys() : [current])
    if (this.#isComplete()) this.#finish()
  }

  #watch(entry: SessionPartition): LedPartition | undefined {
    const isAllowed = this.#options.mayRead(entry.key.topicId)
    const partition = isAllowed ? this.#session.open(entry) : TOPIC_AUTHORIZATION_FAILED
    if (typeof partition === 'number') {
      this.#fail(entry, partition)
      return undefined
    }
    this.#watched.set(partition, entry)
    partition.waiters.add(this)
    return partition
  }

  /** An error that the client already knows does not end the wait, or the client would spin. */
  #fail(entry: SessionPartition, errorCode: number): void {
    this.#fetched.set(entry, errorCode)
    if (entry.reportedError !== errorCode) this.#hasNewError = true
  }

  #acquire(partitions: Iterable<LedPartition>): void {
    if (this.#minBytes > 1) {
      let bytes = 0
      for (const partition of this.#watched.keys()) bytes += partition.availableBytes()
      if (bytes < this.#minBytes) return
    }
    for (const partition of partitions) {
      if (this.#budget.records <= 0) return
      const entry = this.#watched.get(partition)!
      const delivery = partition.acquire(this.#budget)
      if (delivery !== undefined) this.#fetched.set(entry, delivery)
      else if (partition.readError !== NONE) this.#fail(entry, partition.readError)
    }
  }

  #isComplete(): boolean {
    if (!this.#budget.isUnused || this.#hasNewError) return true
    return this.#options.isHurried && ![...this.#watched.keys()].some((one) => one.isReading)
  }

  #expire(): void {
    if (this.#minBytes > 1) {
      this.#minBytes = 0
      this.#acquire(this.#watched.keys())
    }
    this.#finish()
  }

  #finish(): void {
    this.#session.interrupt = undefined
    this.#timers.cancel(this.#timeout)
    for (const [partition, entry] of this.#watched) {
      partition.waiters.delete(this)
      entry.reportedError = NONE
    }
    this.#watched.clear()
    for (const [entry, result] of this.#fetched) {
      if (typeof result === 'number') entry.reportedError = result
    }
    this.#resolve(this.#fetched)
  }
}
