/**
 * Truncates a follower's log: where it diverges from the leader's, to restart at the leader's log
 * start offset, or to remove a corrupt tail.
 *
 * Invariants: leader epochs, not this module, determine the point of divergence. Committed records
 * that the leader lacks are truncated only if objection.ts allows it. Records are dropped for
 * refetching only once the replica is out of the ISR and the controller will not elect it.
 */

import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import type { Impairment } from '../impairment.ts'
import type { ReplicaDeps } from '../role.ts'
import { Objection } from './objection.ts'
import type { TruncationPort } from './truncation-port.ts'

/** Returned by `#keptTo` if no part of the log can be kept. */
const NOTHING = -1

export class LogEnd {
  readonly #owner: TruncationPort
  readonly #impairment: Impairment
  readonly #deps: Pick<ReplicaDeps, 'logger' | 'probe' | 'clock'>
  readonly #objection: Objection
  /** Number of truncations in progress. */
  #changes = 0
  #isUncertaintyReported = false

  constructor(
    owner: TruncationPort,
    impairment: Impairment,
    deps: Pick<ReplicaDeps, 'logger' | 'probe' | 'clock'>,
  ) {
    this.#owner = owner
    this.#impairment = impairment
    this.#deps = deps
    this.#objection = new Objection(owner, deps)
  }

  /** Truncation is blocked, because there is no disk space to quarantine committed records. */
  get isWaitingForSpace(): boolean {
    return this.#objection.isWaitingForSpace
  }

  /** A truncation is in progress, so the log end offset is not reliable. */
  get isChanging(): boolean {
    return this.#changes > 0
  }

  /**
   * Truncates a follower's log where it diverges from the leader's: at `offset`, or at the start of
   * the batch that contains that offset. Returns false if the truncation has to wait because it
   * would remove committed records that the leader lacks.
   */
  async cut(offset: number): Promise<boolean> {
    assert(offset >= 0, 'the offset is not negative')
    const { log, watermark } = this.#owner
    const isCommitted = offset < watermark.sure
    // Compaction may have removed older records that the truncated records superseded. Those older
    // records become current again, so the whole log has to be refetched.
    // Mutation test: truncate-compacted-log
    const isAllOutdated = isCommitted && log.config.isCompacted
    const from = isAllOutdated ? log.logStartOffset : offset
    // Mutation test: truncate-without-objection
    if (isCommitted && !(await this.#objection.allowsCut(from))) return false
    if (isAllOutdated) return this.restartAt(from)
    if (offset < log.logEndOffset) {
      this.#logTruncation(
        'Truncating the log where it diverges from the leader',
        'replica.truncated',
        offset,
      )
    }
    await this.#truncateAt(offset)
    return true
  }

  /**
   * Empties the log because the leader's log ends before this one starts. Returns false if the
   * truncation has to wait because the leader lacks committed records.
   */
  async startOver(leaderStartOffset: number, leaderEndOffset: number): Promise<boolean> {
    assert(leaderEndOffset < this.#owner.log.logStartOffset, 'the logs do not overlap')
    // Only committed records are deleted, so everything below the log start offset was committed.
    if (!(await this.#objection.allowsCut(leaderEndOffset))) return false
    return this.restartAt(leaderStartOffset)
  }

  /**
   * Truncates at `offset` to refetch records of which the leader has a different, intact version.
   */
  async dropFrom(offset: number): Promise<boolean> {
    assert(offset >= 0, 'the offset is not negative')
    await this.#truncateAt(offset)
    return true
  }

  /** Empties the log, because the replica may have missed tombstones while it was offline. */
  refetchAll(): Promise<boolean> {
    const { topic, index: partition, log } = this.#owner
    const message = 'Refetching the whole log, because the replica missed tombstones while offline'
    this.#deps.logger.info(message, {
      event: 'replica.tombstones_missed',
      topic,
      partition,
      endOffset: log.logEndOffset,
    })
    return this.restartAt(log.logStartOffset)
  }

  /** Empties the log and restarts it at `offset`. */
  async restartAt(offset: number): Promise<boolean> {
    assert(offset >= 0, 'the offset is not negative')
    this.#deps.probe.truncations++
    this.#logTruncation(
      'Truncating the log fully to fetch it from the leader',
      'replica.truncated_fully',
      offset,
    )
    this.#owner.watermark.cut(offset)
    await this.#change(() => this.#owner.log.truncateFullyAndStartAt(offset))
    return true
  }

  #truncateAt(offset: number): Promise<void> {
    const { log, watermark } = this.#owner
    this.#deps.probe.truncations++
    watermark.cut(offset)
    return this.#change(() => log.truncateTo(Math.max(offset, log.logStartOffset)))
  }

  #logTruncation(message: string, event: string, offset: number): void {
    const { topic, index: partition, leaderEpoch, log } = this.#owner
    const { logEndOffset: endOffset } = log
    this.#deps.logger.info(message, { event, topic, partition, endOffset, offset, leaderEpoch })
  }

  /** Defers leading and following until `repair` has settled where the log ends. */
  repair(repair: () => Promise<void>): void {
    this.#change(repair).catch((error: unknown) => {
      // A storage failure has already been reported by the replica.
      if (!(error instanceof StorageError)) throw error
    })
  }

  async #change(change: () => Promise<void>): Promise<void> {
    const owner = this.#owner
    assert(owner.state !== 'leading', 'a leader does not truncate its log')
    this.#changes++
    try {
      await change()
    } catch (error) {
      owner.onStorageFailed(error)
      throw error
    } finally {
      this.#changes--
    }
    if (owner.state !== 'closed' && this.#changes === 0) owner.onEndChanged()
  }

  /** Called once the controller knows that recovery truncated the log. */
  async onUncertaintyReported(): Promise<void> {
    this.#isUncertaintyReported = true
    if (!this.#impairment.isEndUncertain) await this.#owner.log.forgetCut()
  }

  /**
   * Called when this replica becomes the leader. Clears any doubt about the start and the end of
   * its log, because the followers will now match this log.
   */
  trust(): void {
    if (this.#impairment.isFrontLost) {
      this.#impairment.isFrontLost = false
      this.#owner.log.acceptStart()
    }
    if (!this.#impairment.isEndUncertain) return
    this.#impairment.isEndUncertain = false
    if (this.#isUncertaintyReported) void this.#owner.log.forgetCut()
  }

  /**
   * Truncates the part of the log that may be corrupt and cannot be repaired in place, in order to
   * fetch it again. Called once the leader has removed this replica from the ISR. Before
   * truncating, this asks the leader to verify its own copy, and tells the controller not to elect
   * this replica. Returns false if the caller has to retry later.
   */
  async dropForRefetch(epoch: number): Promise<boolean> {
    assert(epoch >= 0, 'the leader epoch is known')
    const owner = this.#owner
    const impairment = this.#impairment
    const isStill = () => {
      return epoch === owner.leaderEpoch && owner.state === 'following' && !impairment.isNone
    }
    const keptTo = isStill() ? this.#keptTo() : undefined
    if (keptTo === undefined) return false
    const leaderCopy = await owner.checkLeader(Math.max(keptTo, owner.log.logStartOffset))
    if (leaderCopy === 'unknown' || !isStill()) return false
    if (leaderCopy === 'corrupt') {
      // The leader's copy is corrupt too. Keep the local records, because the leader may need them
      // for its own repair.
      if (impairment.corruptFrom !== undefined || impairment.isFrontLost) return false
      impairment.isEndUncertain = false
      await owner.log.forgetCut()
      return false
    }
    if (!(await owner.reportDropping()) || !isStill()) return false
    await this.#change(() => (keptTo === NOTHING ? this.#fetchAll() : this.#dropFrom(keptTo)))
    return true
  }

  /**
   * Returns the offset to truncate to, NOTHING if the whole log must be refetched, or undefined if
   * the log cannot be read at the moment.
   */
  #keptTo(): number | undefined {
    const { log } = this.#owner
    const { corruptFrom = log.logEndOffset, isFrontLost } = this.#impairment
    if (isFrontLost || corruptFrom < log.logStartOffset) return NOTHING
    try {
      const offset = log.trustedEnd(Math.min(corruptFrom, log.logEndOffset))
      // If the leader may already have removed tombstones or transaction markers after this offset,
      // the records before it cannot be kept either.
      return offset < Math.min(log.tombstonesFrom, log.logEndOffset) ? NOTHING : offset
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return undefined
    }
  }

  async #dropFrom(offset: number): Promise<void> {
    const impairment = this.#impairment
    const { log, watermark } = this.#owner
    if (impairment.corruptFrom !== undefined) this.#logRefetch(impairment.corruptFrom)
    await log.truncateTo(Math.max(offset, log.logStartOffset))
    watermark.cut(log.logEndOffset)
    impairment.corruptFrom = undefined
    impairment.isEndUncertain = false
    await log.forgetCut()
  }

  /** Refetches the whole log from the leader, because no part of it can be kept. */
  async #fetchAll(): Promise<void> {
    const { log, watermark } = this.#owner
    this.#logRefetch(0)
    await log.truncateFullyAndStartAt(0)
    log.acceptStart()
    watermark.cut(0)
    const impairment = this.#impairment
    impairment.isFrontLost = impairment.isEndUncertain = false
    impairment.corruptFrom = undefined
    await log.forgetCut()
  }

  #logRefetch(offset: number): void {
    const { topic, index: partition, leaderId: leader } = this.#owner
    const message = 'Truncating a corrupt log to fetch it from the leader again'
    this.#deps.logger.warn(message, { event: 'replica.refetch', topic, partition, leader, offset })
    this.#deps.probe.repairs++
  }
}
