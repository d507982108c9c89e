/**
 * Turns the fetches of one partition into the input of `restorePartition`, and checks that they
 * continue the log. One reader serves one attempt, which begins at the log's end.
 */
import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import {
  baseOffsetAt,
  baseSequenceAt,
  batchSizeAt,
  crcAt,
  deleteHorizonAt,
  lastOffsetAt,
  producerEpochAt,
  recordCountAt,
} from '../../base/wire/batch/batch-layout.ts'
import type { RestoreImage } from '../../kafka/metadata/image/image.ts'
import type { MirrorNote } from '../../kafka/metadata/tier/mirror-changes.ts'
import { retainsFromAppend } from '../../libraries/client/admin/mirror.ts'
import type { PartitionEnd, Truncation } from '../../libraries/client/fetcher.ts'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { ReadPlan } from '../../storage/log/partition-log.ts'
import { adapt, LOST, type RestoreStep } from '../../storage/tier/backup/restore.ts'
import { checkCurrent, Superseded } from '../../storage/tier/upload.ts'
import type { LeaderTerm } from '../tier/terms.ts'
import type { Feed, Subscriber } from './feed.ts'

/** After this many empty responses, the last offsets of a compacted source are a gap. */
const IDLE_POLLS = 10

/** The source has rejected a fetch, or has sent what cannot be stored. That may change. */
export class SourceError extends Error {
  override readonly name = 'SourceError'
}

/** The copy can never equal the source again. */
export class Diverged extends Error {
  override readonly name = 'Diverged'
}

/** What the attempts of one leader have found out. The times are monotonic. */
export interface Progress {
  /** The source's high watermark, or -1. */
  sourceEndOffset: number
  /** Whether the source is known to continue this log. */
  isVerified: boolean
  /** The source has no batch between the log's end and this offset. */
  emptyToOffset: number
  /** The committed copy has every tombstone that the source had at this time. */
  syncedMs: number
  failure: Failure | undefined
}

/** An outage ends with the next response. The other failures end when the copy advances. */
interface Failure {
  readonly kind: 'outage' | 'source' | 'local'
  readonly message: string
  readonly sinceMs: number
}

export interface ReaderDeps {
  readonly feed: Feed
  readonly term: LeaderTerm
  readonly progress: Progress
  restore(): RestoreImage
  /** Resolves once the metadata has the changes. Rejects with Superseded. */
  note(changes: MirrorNote['changes']): Promise<void>
}

export class SourceReader implements Subscriber {
  readonly topic: string
  readonly partition: number
  readonly sourceTopicId: string
  readonly firstOffset: number
  readonly #deps: ReaderDeps
  readonly #blocks: Buffer[] = []
  readonly #steps: RestoreStep[] = []
  /** Set until the next step is asked for, which shows that the last one has been applied. */
  #hasDelivered = false
  #end: PartitionEnd | undefined
  /** The source's end at an earlier fetch, which the committed copy has yet to reach. */
  #awaitedEnd: PartitionEnd | undefined
  #error: Error | undefined
  #idlePolls = 0
  #wake: (() => void) | undefined

  constructor(deps: ReaderDeps) {
    const { topic, index, log } = deps.term
    this.#deps = deps
    deps.progress.isVerified = false
    this.topic = topic
    this.partition = index
    this.sourceTopicId = deps.restore().sourceTopicId
    // The log lacks the source's leader epochs, so its last batch is fetched again and compared.
    this.firstOffset = Math.max(log.logEndOffset - 1, log.logStartOffset)
  }

  get isWaiting(): boolean {
    return this.#wake !== undefined
  }

  /** Makes the reader check the metadata and its term. */
  wake(): void {
    this.#wake?.()
    this.#wake = undefined
  }

  onEnd(end: PartitionEnd): void {
    const { progress, term } = this.#deps
    const { log } = term
    this.#end = end
    progress.sourceEndOffset = end.highWatermark
    if (progress.failure?.kind === 'outage') progress.failure = undefined
    if (log.logEndOffset <= Math.max(log.logStartOffset, end.logStartOffset))
      progress.isVerified = true
    this.#advanceSyncedTime(end)
    if (progress.isVerified && log.logEndOffset >= end.highWatermark) progress.failure = undefined
    if (this.#deletableOffset > term.earliestOffset()) this.wake()
  }

  /** A busy partition is never at the source's end, but it passes the ends of earlier fetches. */
  #advanceSyncedTime(latest: PartitionEnd): void {
    const { progress, term } = this.#deps
    const isEmpty = term.log.logEndOffset === term.log.logStartOffset
    // Mutation test: mirror-busy-never-synced
    const ends = [this.#awaitedEnd ?? latest, latest]
    const reached = ends.findLast((end) => isEmpty || end.highWatermark <= term.highWatermark())
    if (reached !== undefined) progress.syncedMs = reached.sentMs
    if (reached !== undefined || this.#awaitedEnd === undefined) this.#awaitedEnd = latest
  }

  onBatches(batches: Buffer): void {
    this.#blocks.push(batches)
    this.#idlePolls = 0
    this.#deps.progress.emptyToOffset = 0
    this.wake()
  }

  /** Before release 4, Kafka's compaction can remove a partition's last batch. */
  onIdle(): void {
    const { progress, term } = this.#deps
    const isAwaited = this.isWaiting && this.#blocks.length + this.#steps.length === 0
    const isBehind = term.log.logEndOffset < (this.#end?.highWatermark ?? 0)
    this.#idlePolls = isAwaited && isBehind && term.log.config.isCompacted ? this.#idlePolls + 1 : 0
    if (this.#idlePolls !== IDLE_POLLS) return
    this.#error ??= this.#missedDeletions()
    if (this.#error === undefined) {
      progress.emptyToOffset = this.#end!.highWatermark
      progress.isVerified = true
    }
    this.wake()
  }

  /** A move forwards skips only records that the source has deleted, and this log will too. */
  onMoved({ fromOffset, toOffset }: Truncation): void {
    if (toOffset > fromOffset || fromOffset === 0) return
    this.#error ??= new Diverged(`The source has lost copied records before offset ${fromOffset}`)
    this.wake()
  }

  onFailure(message: string, isTemporary: boolean): void {
    const { progress, feed } = this.#deps
    if (isTemporary) {
      const { kind = 'outage', sinceMs = feed.cluster.clock.monotonicMs() } = progress.failure ?? {}
      if (kind === 'outage') progress.failure = { kind, message, sinceMs }
      return
    }
    this.#error ??= new SourceError(message)
    this.wake()
  }

  /** Ends after the promotion. Rejects with Superseded, SourceError, Diverged or StorageError. */
  async next(): Promise<IteratorResult<RestoreStep, void>> {
    const { feed, term, progress, restore } = this.#deps
    if (this.#hasDelivered) progress.failure = undefined
    this.#hasDelivered = false
    for (;;) {
      checkCurrent(term)
      if (this.#steps.length > 0) {
        this.#hasDelivered = this.#steps.length === 1
        return { value: this.#steps.shift() }
      }
      if (feed.cluster.isClosed) throw new Superseded("the source's settings have changed")
      const { stage, source } = restore()
      const copiedOffset = Math.max(term.log.logEndOffset, progress.emptyToOffset)
      const isComplete = stage !== 'positions' && copiedOffset >= source.endOffset
      if (isComplete) return { done: true, value: undefined }
      if (this.#error !== undefined) throw this.#error
      const deleteBefore = this.#deletableOffset
      if (this.#blocks.length > 0) await this.#checkBlock()
      else if (deleteBefore > term.earliestOffset()) {
        if (deleteBefore > term.log.logEndOffset) this.#skipTo(deleteBefore - 1)
        this.#steps.push({ deleteBefore })
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve
        })
      }
    }
  }

  /** The source's log start, unless it may be inside a batch that has yet to be copied. */
  get #deletableOffset(): number {
    const { logStartOffset = 0, highWatermark = 0 } = this.#end ?? {}
    const isCovered = logStartOffset <= this.#deps.term.log.logEndOffset
    return isCovered || logStartOffset === highWatermark ? logStartOffset : 0
  }

  /** Turns the oldest fetched block into steps. */
  async #checkBlock(): Promise<void> {
    const { term, progress, restore, note } = this.#deps
    const endOffset = term.log.logEndOffset
    assert(this.#end !== undefined, 'a fetch reports its end before its batches')
    assert(this.#steps.length === 0, 'the log has all earlier blocks')
    const { logStartOffset: sourceStart, connection } = this.#end
    let block = this.#blocks.shift()!
    if (baseOffsetAt(block, 0) < endOffset) {
      await this.#compareLast(block.subarray(0, batchSizeAt(block, 0)))
      block = block.subarray(batchSizeAt(block, 0))
    } else if (!progress.isVerified && !term.log.mayHaveGaps) throw differs(endOffset - 1)
    progress.isVerified = true
    if (block.length === 0) return
    if (hasGaps(block, Math.max(endOffset, sourceStart))) {
      const missed = this.#missedDeletions()
      // Mutation test: mirror-missed-tombstones
      if (missed !== undefined) throw missed
      if (!restore().hasGaps) await note({ hasGaps: true })
    }
    const firstOffset = baseOffsetAt(block, 0)
    if (endOffset < Math.min(sourceStart, firstOffset)) this.#skipTo(firstOffset)
    // A fetch does not reveal the append times, but the copy is never earlier than the append.
    this.#steps.push({ appendTimes: retainsFromAppend(connection) ? 'now' : [] }, block)
  }

  /** The skipped offsets may have had markers, so the open transactions are aborted among them. */
  #skipTo(offset: number): void {
    const { log } = this.#deps.term
    const open = log.producers.describe().filter((one) => one.currentTransactionStartOffset >= 0)
    if (log.logEndOffset + open.length > offset) {
      throw new Diverged('The source has deleted records of open transactions before their copy')
    }
    this.#steps.push(LOST)
  }

  /** A gap may have held tombstones or markers that apply to records which are already copied. */
  #missedDeletions(): Diverged | undefined {
    const { feed, term, progress } = this.#deps
    const { isCompacted, deleteRetentionMs } = term.log.config
    const behindMs = feed.cluster.clock.monotonicMs() - progress.syncedMs
    const isEmpty = term.log.logEndOffset === term.log.logStartOffset
    if (!isCompacted || isEmpty) return undefined
    if (behindMs <= deleteRetentionMs) {
      // The settings do not show whether the source keeps markers for longer than by default.
      const isOpen = term.log.producers.firstOpenOffset !== undefined
      if (!isOpen || behindMs <= DEFAULT_LOG_CONFIG.markerRetentionMs) return undefined
      return new Diverged(
        'The copy was behind for longer than a day, so it may have missed the end of a transaction',
      )
    }
    return new Diverged(
      `The copy was behind for longer than delete.retention.ms (${deleteRetentionMs}), so it may ` +
        'have missed tombstones; raise that setting in the source',
    )
  }

  async #compareLast(theirs: Buffer): Promise<void> {
    const { term } = this.#deps
    const { log } = term
    const offset = log.logEndOffset - 1
    if (lastOffsetAt(theirs, 0) !== offset) throw differs(offset)
    if (log.acceptedOffset <= offset) await term.committed(offset + 1)
    checkCurrent(term)
    const plan = new ReadPlan()
    log.reader.locate(offset, log.acceptedOffset, plan)
    const ours = Buffer.allocUnsafe(plan.firstBatchBytes)
    const isFound = plan.error === 0 && ours.length > 0
    if (!isFound || !(await log.reader.copyAsync(plan, offset + 1, ours, 0, ours.length))) {
      const reason = `offset ${offset} cannot be read`
      throw new StorageError('UNKNOWN', log.directory, { text: 'compare' }, { reason })
    }
    adapt(theirs, 0, term.leaderEpoch)
    const isSame = (read: (batch: Buffer, at: number) => unknown) =>
      read(ours, 0) === read(theirs, 0)
    // Compaction on either side rewrites a batch, but keeps its offsets and its sequence numbers.
    const isRewritten = log.mayHaveGaps && !(isSame(recordCountAt) && isSame(deleteHorizonAt))
    const fields = isRewritten ? [baseSequenceAt, producerEpochAt] : [crcAt]
    if (![baseOffsetAt, ...fields].every(isSame)) throw differs(offset)
  }
}

const differs = (offset: number) =>
  new Diverged(`The source has another record at offset ${offset} than the one that was copied`)

/** Whether an offset from `fromOffset` to the block's end has no record. */
function hasGaps(block: Buffer, fromOffset: number): boolean {
  let next = fromOffset
  for (let at = 0; at < block.length; at += batchSizeAt(block, at)) {
    const baseOffset = baseOffsetAt(block, at)
    if (baseOffset > next) return true
    next = lastOffsetAt(block, at) + 1
    if (recordCountAt(block, at) < next - baseOffset) return true
  }
  return false
}
