/**
 * A follower's subscription to the leader of one epoch. Truncates the log where it diverges.
 *
 * Invariant: leader epochs decide where to truncate (KIP-101, KIP-279), never the high watermark.
 */

import { assert } from '../../base/assert.ts'
import { baseOffsetAt, lastOffsetDeltaAt, RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import type { AppendMark, EpochStart, LeaderHistory } from '../../storage/log/partition-log.ts'
import type { Partition } from '../partition.ts'
import type { FollowLink } from '../role.ts'
import type { Subscribe } from '../stream/messages.ts'
import { divergenceOffset } from './truncation.ts'

/** The methods of `Fetcher` that a followed partition calls. */
export interface FollowerStream {
  list(followed: Followed): void
  unsubscribe(followed: Followed, isFailed: boolean): void
  retryLater(followed: Followed): void
  remove(partition: Partition): void
}

export class Followed implements FollowLink, LeaderHistory {
  readonly partition: Partition
  readonly epoch: number
  /** The subscription handle, or 0 while there is no subscription. */
  handle = 0
  /** The last handle for which the leader has sent something. */
  heardHandle = 0
  liveFrom = 0
  epochStarts: EpochStart[] = []
  appendTimes: AppendMark[] = []
  /**
   * True if `handle` identifies a request to leave the ISR instead of a subscription. The leader
   * responds once the replica has been removed from the ISR.
   */
  isLeaving = false
  /** True if the partition is queued to send an update at the end of the turn. */
  isListed = false
  /** The replica no longer follows this leader. */
  isOver = false
  readonly #stream: FollowerStream

  constructor(partition: Partition, stream: FollowerStream) {
    assert(!partition.isLeader, 'a leader does not follow')
    this.partition = partition
    this.epoch = partition.leaderEpoch
    this.#stream = stream
  }

  subscription(handle: number): Subscribe {
    const { topicId, index, log } = this.partition
    // Records that will be refetched must not count as replicated.
    const position = log.integrity.needsRefetch ? 0 : this.partition.position
    assert(position <= log.logEndOffset, 'a position is within the log')
    this.epochStarts = []
    this.appendTimes = []
    return {
      handle,
      topicId,
      index,
      leaderEpoch: this.epoch,
      fetchOffset: log.logEndOffset,
      lastEpoch: log.latestEpoch,
      position,
      logStartOffset: log.savedLogStart,
    }
  }

  get hasLeaderContact(): boolean {
    return this.handle !== 0 && this.heardHandle === this.handle
  }

  /** The leader has compared this log with its own and found no divergence. */
  get isCompared(): boolean {
    return this.heardHandle !== 0
  }

  onProgress(): void {
    if (this.handle !== 0) this.#stream.list(this)
  }

  onSetBack(): void {
    this.#stream.unsubscribe(this, true)
    this.#stream.retryLater(this)
  }

  /** Leaves the ISR because of corruption. The replica rejoins after the repair. */
  onRefetch(): void {
    if (this.isLeaving) return
    this.#stream.unsubscribe(this, true)
    this.#stream.list(this)
  }

  /** Handles the response to a request to leave the ISR. */
  onLeft(error: number): void {
    this.isLeaving = false
    if (error !== 0) {
      this.#stream.retryLater(this)
      return
    }
    this.#retryUnless(this.partition.end.dropForRefetch(this.epoch))
  }

  onFailed(): void {
    this.#stream.remove(this.partition)
  }

  /**
   * Truncates the log after the leader has reported a divergence. `epoch` is the largest epoch in
   * the leader's log that does not exceed this log's latest epoch, and `endOffset` is its end
   * offset in the leader's log.
   */
  onDiverged(epoch: number, endOffset: number): void {
    const target = divergenceOffset(this.partition.log, { epoch, endOffset })
    // Mutation test: truncate-to-watermark
    this.#truncate(() => this.partition.end.cut(target))
  }

  /**
   * Called when the leader reports that compaction has removed tombstones below `from`. If this log
   * ends before that offset, it may hold records whose tombstones it will never receive, so it is
   * refetched in full. That is unnecessary if its own `tombstonesFrom` is at least `from`.
   */
  onTombstones(from: number): void {
    const { log, end } = this.partition
    if (log.logStartOffset === log.logEndOffset) {
      log.tombstones.adopt(from)
      return
    }
    // Mutation test: resume-past-tombstones
    if (log.logEndOffset >= from || log.tombstones.from >= from) return
    this.#stream.unsubscribe(this, true)
    this.#truncate(() => end.refetchAll())
  }

  /** Handles one of the leader's epochs. Returns false if a stored record contradicts it. */
  onEpoch(start: EpochStart): boolean {
    const { log } = this.partition
    if (start.startOffset <= log.logEndOffset) this.epochStarts.length = 0
    this.epochStarts.push(start)
    return log.integrity.needsRefetch || log.adoptEpoch(start)
  }

  onAppendTime(mark: AppendMark): void {
    const { logEndOffset } = this.partition
    // A follower that stays behind must not collect the marks that it has passed.
    if ((this.appendTimes[0]?.endOffset ?? Infinity) <= logEndOffset) {
      this.appendTimes = this.appendTimes.filter(({ endOffset }) => endOffset > logEndOffset)
    }
    this.appendTimes.push(mark)
  }

  /** Handles a fetch offset that is outside the leader's log. */
  onOutOfRange(logStartOffset: number, logEndOffset: number): void {
    const { partition } = this
    if (partition.logEndOffset < logStartOffset) {
      this.#truncate(() => partition.end.restartAt(logStartOffset))
    } else if (logEndOffset < partition.logStartOffset) {
      this.#truncate(() => partition.end.startOver(logStartOffset, logEndOffset))
    } else if (partition.logEndOffset > logEndOffset) {
      this.#truncate(() => partition.end.cut(logEndOffset))
    } else this.#stream.retryLater(this)
  }

  /**
   * Checks whether this log ends in the middle of the leader's next batch. If so, starts a
   * truncation to the batch's base offset and returns true. This happens in two cases: the log is
   * empty and DeleteRecords moved the leader's log start offset into that batch, or the log ends
   * with a misdirected write instead of one of the leader's batches.
   */
  mustBeginBefore(source: Buffer, start: number, end: number): boolean {
    const { partition } = this
    const { log, logEndOffset } = partition
    if (end - start < RECORDS_AT) return false
    const baseOffset = baseOffsetAt(source, start)
    const isWithin = baseOffset >= 0 && baseOffset < logEndOffset
    if (!isWithin || baseOffset + lastOffsetDeltaAt(source, start) < logEndOffset) return false
    const isEmpty = log.logStartOffset === logEndOffset
    this.#stream.unsubscribe(this, true)
    this.#truncate(() => {
      if (isEmpty || baseOffset < log.logStartOffset) return partition.end.restartAt(baseOffset)
      return partition.end.dropFrom(baseOffset)
    })
    return true
  }

  /** Resubscribes after a truncation, which an earlier leader may have requested. */
  onTruncated(): void {
    if (this.handle === 0) this.#stream.list(this)
  }

  /** Runs a truncation. `change` resolves with false if it has to be retried later. */
  #truncate(change: () => Promise<boolean>): void {
    assert(this.handle === 0, 'there is no subscription during a truncation')
    this.#retryUnless(change())
  }

  #retryUnless(isDone: Promise<boolean>): void {
    isDone.then(
      (isOk) => {
        if (!isOk && !this.isOver) this.#stream.retryLater(this)
      },
      (error: unknown) => {
        // A storage failure has already been reported by the replica.
        if (this.partition.failure === undefined) throw error
      },
    )
  }
}
