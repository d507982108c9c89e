/**
 * Repairs the end of a replica's log after a restart, before the replica leads or follows. This is
 * needed if recovery found intact batches after a torn write, or if the last batch claims a leader
 * epoch that has not begun. tail-restore.ts does the work; this class decides how long
 * to wait for replicas that do not respond.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Timer } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import type { Replica, ReplicaDeps } from '../role.ts'
import { donorsOf } from './donors.ts'
import { type TailOutcome, TailRestore } from './tail-restore.ts'

const RETRY_MS = 50
const RETRY_MAX_MS = 400
/** How long a leader waits for other replicas. The partition is unavailable meanwhile. */
const LEADER_WAIT_MS = 5000
/**
 * How long a follower waits for other replicas. This is shorter, because the follower has to report
 * its log end offset before a restarted leader stops waiting for it (handover.ts).
 */
const FOLLOWER_WAIT_MS = 2000

export class TailRepair {
  readonly #owner: Replica
  readonly #deps: ReplicaDeps
  #isRunning = false
  #isStopped = false
  #pause: { readonly timer: Timer; readonly resume: () => void } | undefined

  constructor(owner: Replica, deps: ReplicaDeps) {
    this.#owner = owner
    this.#deps = deps
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  /** Runs the repair. Rejects with StorageError if the log has failed. */
  async run(): Promise<void> {
    const { log, topic, index: partition } = this.#owner
    this.#isRunning = true
    const fromOffset = log.logEndOffset
    const salvagedTo = log.repair.salvage.at(-1)?.toOffset
    try {
      await this.#retry()
      if (this.#isStopped || salvagedTo === undefined) return
      await log.sync()
      await log.repair.discardSalvage()
    } catch (error) {
      if (this.#isStopped && error instanceof StorageError) return
      throw error
    } finally {
      this.#isRunning = false
      log.integrity.settle('epoch-ahead')
    }
    const { logger } = this.#deps
    const { logEndOffset } = log
    if (logEndOffset > fromOffset) {
      logger.warn('Restored the end of the log with records from other replicas', {
        event: 'replica.tail_restored',
        topic,
        partition,
        fromOffset,
        toOffset: logEndOffset,
      })
    }
    if (logEndOffset < salvagedTo) {
      logger.warn('Quarantined intact batches after a torn write; no replica could fill the gap', {
        event: 'replica.tail_dropped',
        topic,
        partition,
        fromOffset: logEndOffset,
        toOffset: salvagedTo,
      })
    }
  }

  stop(): void {
    this.#isStopped = true
    this.wake()
  }

  /** Ends the current pause, because the metadata has changed. */
  wake(): void {
    this.#pause?.timer.cancel()
    this.#pause?.resume()
  }

  async #retry(): Promise<void> {
    const owner = this.#owner
    const { clock, currentLeaderEpoch } = this.#deps
    const backoff = new Backoff(RETRY_MS, RETRY_MAX_MS)
    let sinceMs: number | undefined
    while (!this.#isStopped) {
      const leaderEpoch = currentLeaderEpoch(owner.topicId, owner.index)
      if (leaderEpoch >= 0) {
        // The timeout runs only while the partition has a leader. Until then, waiting is free.
        sinceMs = owner.leaderId < 0 ? undefined : (sinceMs ?? clock.monotonicMs())
        const waitMs = owner.leaderId === this.#deps.nodeId ? LEADER_WAIT_MS : FOLLOWER_WAIT_MS
        const isLast = sinceMs !== undefined && clock.monotonicMs() - sinceMs >= waitMs
        if ((await this.#attempt(leaderEpoch, isLast)) === 'done' || isLast) return
      }
      if (this.#isStopped) return
      await new Promise<void>((resume) => {
        this.#pause = { timer: clock.after(backoff.next(), resume), resume }
      })
    }
  }

  async #attempt(leaderEpoch: number, isLast: boolean): Promise<TailOutcome> {
    const { log, replicas } = this.#owner
    const donors = donorsOf(this.#owner, this.#deps, replicas)
    try {
      const isCancelled = () => this.#isStopped
      return await new TailRestore(log, { donors, leaderEpoch, isCancelled }).run(isLast)
    } catch (error) {
      if (!(error instanceof StorageError) || log.isFailed) throw error
      return 'retry'
    }
  }
}
