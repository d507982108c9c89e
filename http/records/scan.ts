/**
 * Scans several partitions and merges their matches by timestamp. A match is delivered once no
 * other partition can still have one that belongs before it.
 *
 * Invariant: each offset of the ranges is either covered, with its match delivered, or is part of
 * `rest`. Continuing from `rest` therefore neither repeats nor misses a record.
 */
import type { ScanEnd, ScanProgress } from '../api/records.ts'
import { type Match, RESULT_BYTES_MAX } from '../decoder/jobs.ts'
import { type OffsetRange, PartitionScan, type ScanContext } from './partition-scan.ts'

/** Above this, matches are delivered without waiting for the other partitions. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024
/**
 * The matches of one step. Each step fetches and decodes a whole batch, so an export takes more if
 * a full result of every partition can be buffered.
 */
const STEP_MATCHES_MAX = { usual: 1000, lines: 10_000 }
/** Matches that are delivered together. They should not survive a minor garbage collection. */
const READY_MAX = 1000
/** The first step of each partition is small, so several of those run concurrently. */
const FIRST_STEPS_MAX = 8

export interface ScanLimits {
  readonly matchesMax: number
  readonly bytesMax: number
  readonly durationMsMax: number
  /** Limits the size of the matches, for a response that is sent in one piece. */
  readonly resultBytesMax?: number
}

export interface ScanPlan extends ScanLimits {
  readonly ranges: readonly OffsetRange[]
  /** A partition that is scanned to its end before the others. */
  readonly firstPartition?: number | undefined
}

const sizeOf = ({ fromOffset, toOffset }: OffsetRange) => Math.max(0, toOffset - fromOffset)

export class Scan {
  readonly #context: ScanContext
  readonly #plan: ScanPlan
  readonly #partitions: readonly PartitionScan[]
  readonly #startedMs: number
  /** Includes what was read ahead, unlike the reported progress. */
  #scannedBytes = 0
  #delivered = 0
  #deliveredBytes = 0
  #bufferedBytes = 0

  constructor(context: ScanContext, plan: ScanPlan) {
    const ranges = plan.ranges.filter((range) => sizeOf(range) > 0)
    const share = Math.ceil((1.5 * plan.matchesMax) / Math.max(1, ranges.length))
    const expected = Math.min(plan.matchesMax, Math.max(4, share))
    this.#context = context
    this.#plan = plan
    const hasRoom = ranges.length * RESULT_BYTES_MAX < BUFFERED_BYTES_MAX
    const most =
      STEP_MATCHES_MAX[hasRoom && context.view.form.startsWith('line') ? 'lines' : 'usual']
    this.#partitions = ranges.map((range) => new PartitionScan(context, range, expected, most))
    this.#startedMs = context.cluster.clock.monotonicMs()
  }

  get rest(): OffsetRange[] {
    return this.#partitions.map(({ rest }) => rest).filter((range) => sizeOf(range) > 0)
  }

  get progress(): ScanProgress {
    const totalOffsets = this.#partitions.reduce((sum, { whole }) => sum + sizeOf(whole), 0)
    const leftOffsets = this.#partitions.reduce((sum, { rest }) => sum + sizeOf(rest), 0)
    return {
      scannedRecords: this.#partitions.reduce((sum, one) => sum + one.scanned('scannedRecords'), 0),
      scannedBytes: this.#partitions.reduce((sum, one) => sum + one.scanned('scannedBytes'), 0),
      matches: this.#delivered,
      unexaminedRecords: this.#partitions.reduce((sum, one) => sum + one.unexamined.count, 0),
      totalOffsets: String(totalOffsets),
      coveredOffsets: String(totalOffsets - leftOffsets),
      elapsedMs: Math.round(this.#elapsedMs),
    }
  }

  /** Calls `deliver` after every step, with the matches that are ready, which may be none. */
  async run(deliver: (matches: Match[]) => Promise<void>): Promise<Omit<ScanEnd, 'cursor'>> {
    for (;;) {
      const exhausted = this.#exhaustedBudget()
      const ready = this.#takeReady(false)
      if (exhausted !== undefined && this.#prefersMatches) ready.push(...this.#takeReady(true))
      await deliver(ready)
      if (ready.length >= READY_MAX) continue
      const next = this.#nextToAdvance()
      const isDone = this.#partitions.every(
        (one) => !one.canAdvance && one.matches.first === undefined,
      )
      if (isDone) return this.#end('end')
      if (this.#isFull) return this.#end('limit')
      if (exhausted !== undefined) return this.#end(exhausted)
      this.#context.signal.throwIfAborted()
      await Promise.all(next.map((partition) => this.#advance(partition)))
    }
  }

  get #isFull(): boolean {
    const { matchesMax, resultBytesMax = Number.POSITIVE_INFINITY } = this.#plan
    return this.#delivered >= matchesMax || this.#deliveredBytes >= resultBytesMax
  }

  get #elapsedMs(): number {
    return this.#context.cluster.clock.monotonicMs() - this.#startedMs
  }

  /**
   * Whether the matches that are left when a budget ends are delivered out of order. Without a
   * filter they are cheap to find again, unless the next request would get no further either.
   */
  get #prefersMatches(): boolean {
    return this.#context.view.filter.trim() !== '' || this.#delivered === 0
  }

  #exhaustedBudget(): 'bytes' | 'time' | undefined {
    if (this.#scannedBytes >= this.#plan.bytesMax) return 'bytes'
    return this.#elapsedMs >= this.#plan.durationMsMax ? 'time' : undefined
  }

  async #advance(partition: PartitionScan): Promise<void> {
    const result = await partition.advance()
    this.#scannedBytes += result?.scannedBytes ?? 0
    this.#bufferedBytes += partition.matches.sizeBytes
  }

  /** Lower ranks come first. A partition that has not been read yet comes before all others. */
  #rankOf(partition: PartitionScan): number {
    const timestampMs = partition.matches.first?.timestampMs ?? partition.reachedTimestampMs
    if (timestampMs === undefined) return Number.NEGATIVE_INFINITY
    return this.#context.isBackward ? -timestampMs : timestampMs
  }

  /** Returns the partition that comes first, preferring one with a match if two are level. */
  #leading(needsMatch: boolean): PartitionScan | undefined {
    let best: PartitionScan | undefined
    let bestRank = Number.POSITIVE_INFINITY
    for (const one of this.#partitions) {
      const hasMatch = one.matches.first !== undefined
      if (!hasMatch && (needsMatch || !one.canAdvance)) continue
      if (one.whole.partition === this.#plan.firstPartition) return one
      const rank = this.#rankOf(one)
      const winsTie = rank === bestRank && hasMatch && best?.matches.first === undefined
      if (best !== undefined && rank >= bestRank && !winsTie) continue
      best = one
      bestRank = rank
    }
    return best
  }

  #takeReady(isLast: boolean): Match[] {
    const ready: Match[] = []
    while (!this.#isFull && ready.length < READY_MAX) {
      const isForced = isLast || this.#bufferedBytes > BUFFERED_BYTES_MAX
      const leading = this.#leading(isForced)
      if (leading?.matches.first === undefined) break
      const heldBytes = leading.matches.sizeBytes
      const match = leading.take()!
      ready.push(match)
      this.#delivered++
      this.#deliveredBytes += match.sizeBytes
      this.#bufferedBytes -= heldBytes - leading.matches.sizeBytes
    }
    return ready
  }

  #nextToAdvance(): PartitionScan[] {
    const leading = this.#leading(false)
    if (leading === undefined) return []
    const isUnread = (one: PartitionScan) => one.canAdvance && one.reachedTimestampMs === undefined
    const isPreferred = leading.whole.partition === this.#plan.firstPartition
    if (isPreferred || !isUnread(leading)) return [leading]
    return this.#partitions.filter(isUnread).slice(0, FIRST_STEPS_MAX)
  }

  #end(reason: ScanEnd['reason']): Omit<ScanEnd, 'cursor'> {
    const covered = this.#partitions.flatMap(({ whole, rest }) => {
      const [from, to] = this.#context.isBackward
        ? [rest.toOffset, whole.toOffset]
        : [whole.fromOffset, rest.fromOffset]
      const { partition } = whole
      return from < to ? [{ partition, fromOffset: String(from), toOffset: String(to) }] : []
    })
    const failures = this.#partitions.flatMap(({ whole: { partition }, failure }) =>
      failure === undefined ? [] : [{ partition, code: failure.code, error: failure.message }],
    )
    const unexamined = this.#partitions.flatMap((one) => one.unexamined.first ?? [])
    return { ...this.progress, reason, covered, unexamined, failures }
  }
}
