/**
 * Repeats the repair of a replica's damaged segments (storage/log/repair/log-repair.ts) until it
 * succeeds, and reports a further doubt if it cannot. Stale producer state is then corrected by
 * reopening the log, which a leader does only after it has tried to hand over.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Timer } from '../../base/clock.ts'
import { isShortage, StorageError } from '../../base/errors.ts'
import type { CorruptRange } from '../../storage/log/partition-log.ts'
import type { Replica, ReplicaDeps } from '../role.ts'
import { checkLeader, donorsOf } from './donors.ts'

const RETRY_MS = 100
const RETRY_MAX_MS = 5000
/**
 * Minimum interval between leadership handovers, which keeps replicas with the same corruption from
 * passing leadership back and forth.
 */
const HANDOVER_INTERVAL_MS = 20_000
/** Repairing a larger segment takes longer than a handover, and its readers would have to wait. */
const QUICK_REPAIR_BYTES = 16 * 1024 * 1024

export class RangeRepair {
  /** Corrupt ranges that the operator has allowed to be dropped with `skip-corrupt`. */
  skippable: readonly CorruptRange[] = []
  readonly #owner: Replica
  readonly #deps: ReplicaDeps
  readonly #onRepaired: () => void
  #backoff: Backoff | undefined
  #timer: Timer | undefined
  #isRunning = false
  #blockedMs = Number.NEGATIVE_INFINITY
  #hasLoggedFailure = false
  /** A log that has just been opened, for example on a full disk, is not reopened immediately. */
  readonly #reopenAtMs: number

  /** `onRepaired` is called after a repair has made corrupt records readable again. */
  constructor(owner: Replica, deps: ReplicaDeps, onRepaired: () => void) {
    this.#owner = owner
    this.#deps = deps
    this.#onRepaired = onRepaired
    this.#reopenAtMs = owner.log.repair.needsReopen ? deps.clock.monotonicMs() + RETRY_MAX_MS : 0
  }

  /** Starts an attempt soon, if the log has a suspect segment. */
  start(): void {
    if (!this.#isWanted) return
    this.#backoff = new Backoff(RETRY_MS, RETRY_MAX_MS)
    if (!this.#isRunning) this.#schedule(0)
    if (this.#owner.state === 'leading') void this.#handOverIfBetter()
  }

  /** Hands over if the repair is slow, or if the state is stale and another replica is intact. */
  async #handOverIfBetter(): Promise<void> {
    const { integrity, repair } = this.#owner.log
    const unverified = integrity.damagedSegments.filter((one) => integrity.isSuspect(one))
    if (unverified.some((one) => one.sizeBytes > QUICK_REPAIR_BYTES)) return this.#reportBlocked()
    const [hole] = integrity.holes
    // Mutation test: lead-with-stale-state
    if (!repair.isStale || hole === undefined) return
    for (const donor of donorsOf(this.#owner, this.#deps, this.#owner.isr)) {
      const { state } = await donor.read(hole.fromOffset, hole.toOffset)
      if (state === 'INTACT' && this.#owner.state === 'leading') return this.#reportBlocked()
    }
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  get #isWanted(): boolean {
    const { state, log, replicas } = this.#owner
    const isOnline = state !== 'closed' && state !== 'failed' && !log.isClosed
    return isOnline && replicas.length > 0 && log.repair.isNeeded
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#deps.clock.after(delayMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    this.#timer = undefined
    this.#isRunning = true
    try {
      if (this.#isWanted) await this.#attempt()
      if (this.#isWanted && this.#owner.log.repair.needsReopen) await this.#reopen()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#onStorageError(error)
    } finally {
      this.#isRunning = false
    }
    if (this.#isWanted) return this.#schedule(this.#backoff!.next())
    this.#hasLoggedFailure = false
    this.#owner.log.integrity.settle('repair-blocked')
  }

  async #attempt(): Promise<void> {
    const owner = this.#owner
    const { log, isr, replicas } = owner
    // Ask every broker, not only the current replicas, because a former replica keeps its log for
    // as long as the leader has a corrupt range.
    const nodeIds = [...new Set([...replicas, ...this.#deps.brokerIds()])]
    nodeIds.sort((a, b) => Number(isr.includes(b)) - Number(isr.includes(a)))
    const donors = donorsOf(owner, this.#deps, nodeIds)
    const options = { donors, skippable: this.skippable, topicId: owner.topicId }
    const { replacedSegments, incompatibleFrom } = await log.repair.run(options)
    this.#deps.probe.repairs += replacedSegments
    if (replacedSegments > 0) this.#onRepaired()
    if (incompatibleFrom === undefined || !this.#isWanted) return
    if (owner.state === 'leading') return this.#reportBlocked()
    const fromOffset = log.mayHaveGaps ? log.logStartOffset : incompatibleFrom
    if ((await checkLeader(owner, this.#deps, fromOffset)) !== 'intact') return
    if (owner.state !== 'following' || !log.integrity.needsRepair) return
    log.integrity.report({ kind: 'unrepairable', fromOffset: incompatibleFrom })
  }

  async #reopen(): Promise<void> {
    const owner = this.#owner
    if (this.#deps.clock.monotonicMs() < this.#reopenAtMs) return
    await owner.log.repair.prepareReopen()
    if (owner.state === 'leading' && owner.isr.length > 1)
      await this.#deps.onImpairment(owner, 'damaged')
    if (this.#isWanted) this.#deps.reopen(owner)
  }

  /**
   * Handles a repair that failed on a storage error, typically a full disk. A leader hands over, so
   * that another replica can serve the corrupt range until there is space.
   */
  #onStorageError(error: StorageError): void {
    if (!this.#isWanted) return
    const cannotServe = this.#owner.log.integrity.holes.length > 0 || !isShortage(error)
    if (this.#owner.state === 'leading' && cannotServe) this.#reportBlocked()
    if (this.#hasLoggedFailure) return
    this.#hasLoggedFailure = true
    const { topic, index: partition } = this.#owner
    this.#deps.logger.warn('Failed to repair a corrupt segment; retrying', {
      event: 'replica.repair_failed',
      topic,
      partition,
      error: error.message,
    })
  }

  #reportBlocked(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#blockedMs < HANDOVER_INTERVAL_MS || this.#owner.isr.length < 2) return
    this.#blockedMs = nowMs
    this.#owner.log.integrity.report({ kind: 'repair-blocked' })
  }
}
