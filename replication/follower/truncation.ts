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
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ignoreStorageError } from '../../storage/log/shortage.ts'
import { checkLeader, donorsOf } from '../repair/donors.ts'
import type { Replica, ReplicaDeps } from '../role.ts'
import { Objection } from './objection.ts'

/** Returned by `#keptTo` if no part of the log can be kept. */
const NOTHING = -1

interface Truncated extends Replica {
  /** Called after the last pending truncation, so that a deferred role change can proceed. */
  onEndChanged(): void
  onStorageFailed(error: unknown): void
}

/**
 * Returns the offset from which the leader lacks this log's records. `leader` is the end, in the
 * leader's log, of its largest epoch that does not exceed the epoch that it was asked about. The
 * logs may diverge even earlier, so the caller then asks about the epoch before the result.
 */
export function divergenceOffset(
  log: PartitionLog,
  leader: { readonly epoch: number; readonly endOffset: number },
): number {
  const own = log.endOffsetForEpoch(leader.epoch)
  return own.epoch < 0 ? log.logStartOffset : Math.min(own.endOffset, leader.endOffset)
}

export class LogEnd {
  readonly #owner: Truncated
  readonly #deps: ReplicaDeps
  #lazyObjection: Objection | undefined
  /** Number of truncations in progress. */
  #changes = 0

  constructor(owner: Truncated, deps: ReplicaDeps) {
    this.#owner = owner
    this.#deps = deps
  }

  get #objection(): Objection {
    this.#lazyObjection ??= new Objection(this.#owner, this.#deps)
    return this.#lazyObjection
  }

  /** Whether recovery may have truncated committed records that have not been fetched again. */
  get isUncertain(): boolean {
    const { integrity } = this.#owner.log
    return integrity.has('uncertain-end') || integrity.has('unverified-end')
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
    const owner = this.#owner
    const { log, watermark, leaderEpoch } = owner
    const isCommitted = offset < watermark.sure
    // Compaction may have removed older records that the truncated records superseded. Those older
    // records become current again, so the whole log has to be refetched.
    // Mutation test: truncate-compacted-log
    const isAllOutdated = isCommitted && log.config.isCompacted
    const from = isAllOutdated ? log.logStartOffset : this.#cutPoint(offset)
    if (from === undefined) return false
    // Records that the leader has too are dropped on the same conditions as for a refetch.
    const refetches = !isAllOutdated && from < offset
    const isStill = () => leaderEpoch === owner.leaderEpoch && owner.state === 'following'
    if (refetches && !((await checkLeader(owner, this.#deps, from)) === 'intact' && isStill())) {
      return false
    }
    const copiedFrom = isAllOutdated ? await this.#lackedFrom(offset) : from
    if (isAllOutdated && !isStill()) return false
    // Mutation test: truncate-without-objection
    if (isCommitted && !(await this.#objection.allowsCut(copiedFrom))) return false
    // No follower could fetch past a hole, so the records after it may exist only in this log.
    const isAtHole = !isCommitted && log.integrity.readLimit(offset) <= offset
    if (isAtHole && !(await this.#objection.quarantine(offset, true))) return false
    if (refetches && !((await this.#deps.onImpairment(owner, 'dropping')) && isStill()))
      return false
    if (isAllOutdated || (refetches && from < log.logStartOffset)) return this.restartAt(from)
    if (offset < log.logEndOffset) {
      this.#logTruncation(
        'Truncating the log where it diverges from the leader',
        'replica.truncated',
        offset,
      )
    }
    await this.#truncateAt(from)
    return true
  }

  /** Returns where the quarantine of a log begins that diverges at `offset` and is refetched. */
  async #lackedFrom(offset: number): Promise<number> {
    const { logStartOffset } = this.#owner.log
    const isIntact = (await checkLeader(this.#owner, this.#deps, logStartOffset)) === 'intact'
    return (isIntact ? this.#cutPoint(offset) : undefined) ?? logStartOffset
  }

  /** Moves `offset` back to the start of an unreadable range. Undefined after a storage error. */
  #cutPoint(offset: number): number | undefined {
    try {
      return this.#owner.log.repair.unreadableFrom(offset)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return undefined
    }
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
    this.#change(repair).catch(ignoreStorageError) // The replica has reported the failure.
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

  /**
   * Truncates the part of the log that may be corrupt and cannot be repaired in place, in order to
   * fetch it again. Called once the leader has removed this replica from the ISR. Before
   * truncating, this asks the leader to verify its own copy, and tells the controller not to elect
   * this replica. Returns false if the caller has to retry later.
   */
  async dropForRefetch(epoch: number): Promise<boolean> {
    assert(epoch >= 0, 'the leader epoch is known')
    const owner = this.#owner
    const { integrity } = owner.log
    const isStill = () => {
      return epoch === owner.leaderEpoch && owner.state === 'following' && integrity.needsRefetch
    }
    if (integrity.has('lost-start') && (await this.#isStartDeleted())) {
      integrity.settle('lost-start')
      return false
    }
    const keptTo = isStill() ? this.#keptTo() : undefined
    if (keptTo === undefined) return false
    const leaderCopy = await checkLeader(
      owner,
      this.#deps,
      Math.max(keptTo, owner.log.logStartOffset),
    )
    if (leaderCopy === 'unknown' || !isStill()) return false
    if (leaderCopy === 'corrupt') {
      // The leader's copy is corrupt too. Keep the local records, because the leader may need them
      // for its own repair.
      if (integrity.has('unrepairable') || integrity.has('lost-start')) return false
      integrity.report({ kind: 'unverified-end' })
      await integrity.onApplied('follower', 'compare-and-refetch')
      return false
    }
    if (!(await this.#deps.onImpairment(owner, 'dropping')) || !isStill()) return false
    await this.#change(() => this.#drop(keptTo))
    return true
  }

  /** Whether the leader has no records before this log's start either. */
  async #isStartDeleted(): Promise<boolean> {
    const { leaderId, log } = this.#owner
    const [leader] = donorsOf(this.#owner, this.#deps, [leaderId])
    return (await leader?.read(log.logStartOffset - 1, log.logStartOffset))?.state === 'DELETED'
  }

  /**
   * Returns the offset to truncate to, NOTHING if the whole log must be refetched, or undefined if
   * the log cannot be read at the moment.
   */
  #keptTo(): number | undefined {
    const { log } = this.#owner
    const corruptFrom = log.integrity.find('unrepairable')?.fromOffset ?? log.logEndOffset
    if (log.integrity.has('lost-start') || corruptFrom < log.logStartOffset) return NOTHING
    try {
      const offset = log.repair.trustedEnd(Math.min(corruptFrom, log.logEndOffset))
      // If the leader may already have removed tombstones or transaction markers after this offset,
      // the records before it cannot be kept either.
      return offset < Math.min(log.tombstones.from, log.logEndOffset) ? NOTHING : offset
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return undefined
    }
  }

  async #drop(keptTo: number): Promise<void> {
    const { log, watermark } = this.#owner
    const corruptFrom = keptTo === NOTHING ? 0 : log.integrity.find('unrepairable')?.fromOffset
    if (corruptFrom !== undefined) this.#logRefetch(corruptFrom)
    if (keptTo === NOTHING) await log.truncateFullyAndStartAt(0)
    else await log.truncateTo(Math.max(keptTo, log.logStartOffset))
    watermark.cut(log.logEndOffset)
    // The controller has confirmed that it does not rely on this replica, which is a report too.
    await log.integrity.onApplied('follower', 'refetch', 'compare-and-refetch', 'report')
  }

  #logRefetch(offset: number): void {
    const { topic, index: partition, leaderId: leader } = this.#owner
    const message = 'Truncating a corrupt log to fetch it from the leader again'
    this.#deps.logger.warn(message, { event: 'replica.refetch', topic, partition, leader, offset })
    this.#deps.probe.repairs++
  }
}
