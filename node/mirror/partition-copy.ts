/** The copy of one mirrored partition during one term as its leader. It repeats failed attempts. */
import type { Clock } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { PartitionStatus } from '../../base/wire/messages/mirror.ts'
import type { RestoreImage } from '../../kafka/metadata/image/image.ts'
import type { Slots } from '../../storage/log/concurrency.ts'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import { restorePartition } from '../../storage/tier/backup/restore.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import { isTaskError } from '../tier/led-partition.ts'
import type { LeaderTerm } from '../tier/terms.ts'
import type { Feed } from './feed.ts'
import {
  Diverged,
  type Progress,
  type ReaderDeps,
  SourceError,
  SourceReader,
} from './source-reader.ts'

const RETRY_MS = 500
/** The lookup of a topic that the source lacks delays the other partitions for a moment. */
const SOURCE_RETRY_MS = 10_000
/** A shorter failure is an ordinary leader change. */
const FAILURE_GRACE_MS = 5000
const SAVE_MS_MIN = 5000

export interface CopyDeps extends Pick<ReaderDeps, 'term' | 'note'> {
  readonly clock: Clock
  readonly logger: Logger
  readonly finishing: Slots
  /** Throws UserError if the node cannot build a client. */
  feed(): Feed
  /** The cluster's time. */
  nowMs(): number
  sleep(delayMs: number): Promise<void>
}

export class PartitionCopy {
  readonly term: LeaderTerm
  readonly #deps: CopyDeps
  readonly #progress: Progress
  #restore: RestoreImage
  #reader: SourceReader | undefined
  #isRunning = false
  #retryAtMs = 0
  #saveAtMs = 0
  /** Set until the metadata has it. */
  #stopReason: string | undefined

  constructor(deps: CopyDeps, restore: RestoreImage) {
    this.term = deps.term
    this.#deps = deps
    this.#restore = restore
    const syncedMs = deps.clock.monotonicMs() - (deps.nowMs() - restore.syncedMs)
    const unknown = { sourceEndOffset: -1, isVerified: false, emptyToOffset: 0 }
    this.#progress = { ...unknown, syncedMs, failure: undefined }
  }

  get status(): PartitionStatus {
    const { term, clock } = this.#deps
    const { sourceEndOffset, isVerified, emptyToOffset, failure } = this.#progress
    const stopReason = this.#restore.stopReason || this.#stopReason
    const isStopped = stopReason !== undefined || failure?.kind === 'source'
    const isFailing = failure && clock.monotonicMs() - failure.sinceMs >= FAILURE_GRACE_MS
    const committed = term.highWatermark()
    const isCommitted = committed === term.log.logEndOffset
    return {
      partition: term.index,
      state: isStopped ? 'stopped' : isFailing ? 'retrying' : isVerified ? 'copying' : 'starting',
      copiedOffset: isCommitted ? Math.max(committed, emptyToOffset) : committed,
      sourceEndOffset,
      hasOpenTransaction: term.log.producers.firstOpenOffset !== undefined,
      error: stopReason ?? (isStopped || isFailing ? failure!.message : null),
    }
  }

  /** How long the copy has been behind the source's end. */
  get behindMs(): number {
    return this.#deps.clock.monotonicMs() - this.#progress.syncedMs
  }

  /** Applies the metadata, and starts an attempt if one is due. */
  update(restore: RestoreImage): void {
    if (restore !== this.#restore) {
      this.#restore = restore
      this.wake()
    }
    this.#saveSyncedTime()
    if (this.#isRunning || restore.stopReason) return
    if (this.#deps.clock.monotonicMs() < this.#retryAtMs) return
    this.#isRunning = true
    void this.#attempt()
      .catch((error: unknown) => this.#onError(error))
      .finally(() => {
        this.#isRunning = false
      })
  }

  /** Called when the feed has been replaced, which may have removed the cause of a failure. */
  restart(): void {
    this.#progress.failure = undefined
    this.#progress.isVerified = false
    this.wake()
  }

  /** Makes the copy check its term and the metadata. */
  wake(): void {
    this.#retryAtMs = 0
    this.#reader?.wake()
  }

  /** Tells later leaders, in good time, that no tombstone can have been missed so far. */
  #saveSyncedTime(): void {
    const { term, clock, nowMs, note } = this.#deps
    const { isCompacted, deleteRetentionMs } = term.log.config
    if (!isCompacted || clock.monotonicMs() < this.#saveAtMs) return
    const syncedMs = Math.floor(nowMs() - this.behindMs)
    const keptMs = Math.min(deleteRetentionMs, DEFAULT_LOG_CONFIG.markerRetentionMs)
    const isDue = syncedMs - this.#restore.syncedMs > keptMs / 4
    // With a shorter retention, the saved time would be too old to help.
    if (!isDue || deleteRetentionMs <= SAVE_MS_MIN) return
    this.#saveAtMs = clock.monotonicMs() + SAVE_MS_MIN
    note({ syncedMs }).catch(() => {}) // It is tried again.
  }

  async #attempt(): Promise<void> {
    const { term, note, sleep, finishing } = this.#deps
    if (this.#stopReason !== undefined) return note({ stopReason: this.#stopReason })
    const restore = () => this.#restore
    const feed = this.#deps.feed()
    const steps = new SourceReader({ feed, term, note, restore, progress: this.#progress })
    this.#reader = steps
    feed.subscribe(steps)
    try {
      await restorePartition(term, { steps, range: () => restore().source, sleep, finishing })
    } finally {
      feed.unsubscribe(steps)
      this.#reader = undefined
    }
    // The partition is finished, and its term ends in a moment.
    this.#retryAtMs = this.#deps.clock.monotonicMs() + SOURCE_RETRY_MS
  }

  #onError(error: unknown): void {
    const { clock, logger, term } = this.#deps
    const isOfSource = error instanceof SourceError || error instanceof UserError
    if (!(isOfSource || error instanceof Diverged || isTaskError(error))) throw error
    const { message } = error
    const old = this.#progress.failure
    const nowMs = clock.monotonicMs()
    if (error instanceof Diverged) this.#stopReason = message
    else this.#retryAtMs = nowMs + (isOfSource ? SOURCE_RETRY_MS : RETRY_MS)
    const kind = isOfSource ? 'source' : 'local'
    this.#progress.failure = { kind, message, sinceMs: old?.sinceMs ?? nowMs }
    if (error instanceof Superseded || old?.message === message || !term.isCurrent()) return
    const fields = { topic: term.topic, partition: term.index, error: message }
    logger.error('Cannot copy a mirrored partition', { event: 'mirror.copy_failed', ...fields })
  }
}
