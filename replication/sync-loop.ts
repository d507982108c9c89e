/**
 * Group commit for one replica (`flush=group`): a single fsync covers all records that were written
 * while the previous one was in flight.
 *
 * Invariants: at most one fsync is in flight. While there are unsynced records, an fsync is in
 * flight or the owner will start one in a later turn. A failed fsync is never followed by another.
 */
import { assert } from '../base/assert.ts'
import type { PartitionLog, SyncListener } from '../storage/log/partition-log.ts'

/** The replica, whose `flush` calls `start`. */
export interface SyncOwner {
  readonly log: PartitionLog
  /** Schedules that `flush`. */
  onProgress(): void
  /** Called when the disk fails, which leaves the state of the written data unknown. */
  onStorageFailed(error: unknown): void
}

export class SyncLoop implements SyncListener {
  readonly #owner: SyncOwner
  #isSyncing = false
  #hasFailed = false
  #isClosed = false

  constructor(owner: SyncOwner) {
    this.#owner = owner
  }

  /** Starts an fsync if one is needed. Called at the end of a turn, after the write. */
  start(): void {
    assert(!this.#hasFailed, 'a failed fsync is never retried')
    const { log } = this.#owner
    if (this.#isSyncing || log.config.flush !== 'group') return
    if (log.syncedOffset >= log.acceptedOffset) return
    this.#isSyncing = true
    log.startSync(this)
  }

  onSynced(): void {
    assert(this.#isSyncing, 'an fsync is in flight')
    this.#isSyncing = false
    if (!this.#isClosed) this.#owner.onProgress()
  }

  onSyncFailed(error: unknown): void {
    this.#isSyncing = false
    this.#hasFailed = true
    if (!this.#isClosed) this.#owner.onStorageFailed(error)
  }

  close(): void {
    this.#isClosed = true
  }
}
