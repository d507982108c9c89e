/**
 * Schedules background compaction. Periodically compacts the logs that are due, one at a time and
 * dirtiest first.
 *
 * Invariants: at most one pass runs at a time, and each round has a bounded number of passes. An
 * uncleanable log does not block the others: it is logged once, counted, and skipped until one of
 * its segments is removed or replaced, for example by a repair.
 */

import type { Timer } from '../../../base/clock.ts'
import { CorruptionError, isShortage, StorageError } from '../../../base/errors.ts'
import { backgroundSlices } from '../../../base/slices.ts'
import {
  type CleanableSegment,
  Cleaner,
  type CleanerCheckpoint,
  type CleaningNeed,
} from '../compaction/cleaner.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { RetentionHold } from '../retention.ts'
import type { StoreContext } from './log-directory.ts'

export interface CleaningOptions {
  /** Interval between checks for logs that are due. */
  readonly intervalMs?: number
  /** Maximum memory for the map of each key's latest offset. */
  readonly mapBytesMax?: number
}

export interface CleaningDeps extends Pick<StoreContext, 'clock' | 'random' | 'logger' | 'probe'> {
  readonly checkpoint: CleanerCheckpoint
  logs(): Iterable<PartitionLog>
  watermarkOf(log: PartitionLog): number
  /** Whether every replica has all committed records of the log. */
  areAllInSync(topic: string, partition: number): boolean
  holdOf?(topic: string, partition: number): RetentionHold | undefined
  /** The time used for expiry. No log is compacted while it is undefined. */
  expiryTimeMs(): number | undefined
}

/** The default of Kafka's `log.cleaner.backoff.ms`. */
const INTERVAL_MS = 15_000
const ROUND_MAX = 100

interface Candidate {
  readonly log: PartitionLog
  readonly need: CleaningNeed
}

export class Cleaning {
  readonly #deps: CleaningDeps
  readonly #intervalMs: number
  readonly #cleaner: Cleaner
  /** Logs whose last pass failed, with their closed segments at that time. */
  readonly #uncleanable = new Map<PartitionLog, readonly CleanableSegment[]>()
  #timer: Timer | undefined = undefined
  #round: Promise<void> | undefined = undefined
  #current: { readonly log: PartitionLog; readonly done: Promise<void> } | undefined = undefined
  #isStopped = false

  constructor(deps: CleaningDeps, options: CleaningOptions = {}) {
    const { clock, checkpoint } = deps
    const { mapBytesMax } = options
    this.#deps = deps
    this.#intervalMs = options.intervalMs ?? INTERVAL_MS
    this.#cleaner = new Cleaner({
      clock,
      random: deps.random.split('cleaner'),
      checkpoint,
      isStopped: () => this.#isStopped,
      areAllInSync: ({ topic, partition }) => deps.areAllInSync(topic, partition),
      ...(mapBytesMax === undefined ? {} : { mapBytesMax }),
    })
  }

  start(): void {
    if (this.#isStopped) return
    this.#timer = this.#deps.clock.after(this.#intervalMs, () => {
      this.#round = this.run().finally(() => this.start())
    })
  }

  /** Aborts the pass in progress and resolves when it has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#round
  }

  /** Forgets a log that is being removed, and waits for any pass over it to abort. */
  async leave(log: PartitionLog): Promise<void> {
    this.#giveAnotherChance(log)
    if (this.#current?.log === log) await this.#current.done
  }

  /** Compacts up to ROUND_MAX logs that are due. Storage errors and corruption do not reject. */
  async run(): Promise<void> {
    for (const { log } of await this.#due()) {
      if (this.#isStopped) return
      const done = this.#clean(log)
      this.#current = { log, done }
      try {
        await done
      } finally {
        this.#current = undefined
      }
    }
  }

  async #due(): Promise<Candidate[]> {
    const { clock, probe } = this.#deps
    const due: Candidate[] = []
    let dirtiestRatio = 0
    await backgroundSlices(clock).each(this.#deps.logs(), (log) => {
      const need = this.#needOf(log)
      if (need === undefined) return
      dirtiestRatio = Math.max(dirtiestRatio, need.dirtyRatio)
      if (need.isDue) due.push({ log, need })
    })
    probe.dirtiestRatio = dirtiestRatio
    due.sort((a, b) => b.need.dirtyRatio - a.need.dirtyRatio)
    return due.slice(0, ROUND_MAX)
  }

  #needOf(log: PartitionLog): CleaningNeed | undefined {
    const nowMs = this.#deps.expiryTimeMs()
    if (nowMs === undefined || log.isFailed) return undefined
    const { isCompacted } = log.config
    const thinning = isCompacted
      ? undefined
      : this.#deps.holdOf?.(log.topic, log.partition)?.thinning
    if (!isCompacted && thinning === undefined) return undefined
    // Mutation test: compact-mirror-copy
    if (log.retention.isSuspended) return undefined
    if (this.#isSkipped(log)) return undefined
    log.retention.noteHighWatermark(this.#deps.watermarkOf(log))
    try {
      return thinning ? this.#cleaner.thinningNeed(log, thinning) : this.#cleaner.need(log, nowMs)
    } catch (error) {
      this.#onFailure(log, error)
      return undefined
    }
  }

  #isSkipped(log: PartitionLog): boolean {
    const segments = this.#uncleanable.get(log)
    if (segments === undefined) return false
    const present = new Set(log.compaction.closedSegments())
    if (segments.every((one) => present.has(one))) return true
    this.#giveAnotherChance(log)
    return false
  }

  #giveAnotherChance(log: PartitionLog): void {
    if (this.#uncleanable.delete(log)) this.#deps.probe.uncleanableLogs--
  }

  async #clean(log: PartitionLog): Promise<void> {
    const { clock, logger, probe } = this.#deps
    const nowMs = this.#deps.expiryTimeMs()
    const need = this.#needOf(log)
    if (nowMs === undefined || !need?.isDue) return
    const startedMs = clock.monotonicMs()
    try {
      const result = await this.#cleaner.clean(log, nowMs, need)
      if (result.isComplete) probe.cleanings++
      else probe.abandonedCleanings++
      probe.cleanedReadBytes += result.readBytes
      probe.cleanedWrittenBytes += result.writtenBytes
      probe.cleanedRecords += result.droppedRecords
      probe.cleaningSeconds.observe((clock.monotonicMs() - startedMs) / 1000)
      const { topic, partition } = log
      logger.debug('Compacted a log', { event: 'log.compacted', topic, partition, ...result })
    } catch (error) {
      probe.abandonedCleanings++
      this.#onFailure(log, error)
    }
  }

  #onFailure(log: PartitionLog, error: unknown): void {
    const isKnown = error instanceof StorageError || error instanceof CorruptionError
    if (!isKnown) throw error
    const { logger, probe } = this.#deps
    const { topic, partition } = log
    const fields = { topic, partition, error: error.message }
    // The log has reported its own failure, or was deleted.
    if (log.isFailed || log.isClosed) return
    if (isShortage(error)) {
      logger.warn('Compaction was interrupted and will be retried', {
        event: 'log.compaction_interrupted',
        ...fields,
      })
      return
    }
    this.#uncleanable.set(log, [...log.compaction.closedSegments()])
    probe.uncleanableLogs++
    logger.error('Failed to compact a log; marking it as uncleanable', {
      event: 'log.uncleanable',
      ...fields,
    })
  }
}
