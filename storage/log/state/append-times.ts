/**
 * Maps a log's offsets to the time of their first append, which retention counts from (decision
 * 59). The times belong to offsets, so rewriting a segment does not change them, and they are
 * passed along when records are copied. Appends do not touch them: each checkpoint adds one mark.
 *
 * Invariants: no record was appended after its mark's time. The file covers no offset that has been
 * truncated. The offsets that it does not cover are dated by the modification time of their
 * segment, so a log with a single segment usually needs no file.
 */
import type { Clock } from '../../../base/clock.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage } from '../../../base/errors.ts'
import type { Steps } from '../../../base/slices.ts'
import { countUpTo } from '../../../base/sorted.ts'
import { APPEND_TIMES } from '../files/names.ts'
import type { LogShared } from '../files/shared-resources.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogOffsets } from './log-offsets.ts'

/** Dates the offsets from the previous mark's `endOffset` up to, but excluding, its own. */
export interface AppendMark {
  readonly endOffset: number
  readonly timeMs: number
}

/** The log that the times belong to. Its members are documented in `LogState`. */
interface DatedLog {
  readonly directory: string
  readonly deps: { readonly disk: Disk; readonly clock: Clock }
  readonly shared: LogShared
  readonly offsets: Readonly<LogOffsets>
  readonly names: { sync(): Promise<void> }
  readonly first: Segment
  readonly active: Segment
  readonly segmentCount: number
  segmentAt(offset: number): Segment
  segmentsFrom(offset: number): Segment[]
}

/** The time of records that count from their timestamps alone, such as copies from Kafka. */
export const NO_APPEND_TIME = 0

/** Apart from the ends of segments, the marks divide the log's age into at most this many steps. */
const STEPS = 32
/** A modification time that is at most this late is used in place of a saved mark. */
const TOLERANCE_MS = 5000
const SAVE_INTERVAL_MS = 60_000

const endOf = ({ endOffset }: AppendMark): number => endOffset

/** The time that `marks` give to `offset`, or undefined if they end before it. */
export function timeIn(marks: readonly AppendMark[], offset: number): number | undefined {
  if (offset >= (marks.at(-1)?.endOffset ?? 0)) return undefined
  return marks[countUpTo(marks, offset, endOf)]!.timeMs
}

export class AppendTimes {
  /** The offset after the last mark. Later records were appended since the last `sample`. */
  endOffset = 0
  readonly #state: DatedLog
  #marks: AppendMark[] = []
  /** The offset after the last mark in the file. */
  #savedTo = 0
  /** The monotonic time of the last save. */
  #savedMs: number | undefined = undefined
  /** Whether the active segment's modification time is the time of its last record. */
  #fileTime: 'right' | 'unchecked' | 'wrong' = 'right'
  #isSaveRequired = false

  constructor(state: DatedLog) {
    this.#state = state
  }

  get #path(): string {
    return `${this.#state.directory}/${APPEND_TIMES}`
  }

  /** The marks of the offsets in [fromOffset, toOffset), as far as they have any. */
  between(fromOffset: number, toOffset = this.endOffset): AppendMark[] {
    const first = countUpTo(this.#marks, fromOffset, endOf)
    const last = countUpTo(this.#marks, toOffset - 1, endOf)
    if (fromOffset >= toOffset) return []
    return this.#marks
      .slice(first, last + 1)
      .map(({ endOffset, timeMs }) => ({ endOffset: Math.min(endOffset, toOffset), timeMs }))
  }

  /** The latest time of the offsets in [fromOffset, toOffset), or infinity if one has none yet. */
  latest(fromOffset: number, toOffset: number): number {
    if (toOffset > this.endOffset) return Number.POSITIVE_INFINITY
    return latestOf(this.between(fromOffset, toOffset))
  }

  /** The time of `offset`, or undefined if it has none yet. */
  at(offset: number): number | undefined {
    return timeIn(this.#marks, offset)
  }

  /** Dates the records up to `endOffset`, which have been copied, with their original time. */
  adopt(endOffset: number, timeMs: number): void {
    this.#add(endOffset, timeMs)
    this.#fileTime = 'unchecked'
  }

  #add(endOffset: number, timeMs: number): void {
    if (endOffset <= this.endOffset) return
    const marks = this.#marks
    const mark = { endOffset, timeMs }
    // A push into an empty array reserves 17 elements, and an idle log needs one.
    if (marks.length === 0) this.#marks = [mark]
    else if (marks.at(-1)!.timeMs === timeMs) marks[marks.length - 1] = mark
    else marks.push(mark)
    this.endOffset = endOffset
  }

  /** Gives the present time to the records that have none yet. */
  sample(): void {
    const { offsets, shared, deps, segmentCount } = this.#state
    if (offsets.accepted <= this.endOffset && this.#fileTime !== 'unchecked') return
    const nowMs = Math.ceil((shared.appendClock ?? deps.clock).nowMs())
    this.#add(offsets.accepted, nowMs)
    const lastMs = this.#marks.at(-1)?.timeMs ?? nowMs
    this.#fileTime = nowMs - lastMs > TOLERANCE_MS ? 'wrong' : 'right'
    if (this.#marks.length > 2 * STEPS + segmentCount) this.#thin()
  }

  /**
   * Joins the marks that are in the same step and segment. The steps are powers of two, so they
   * nest, and repeated thinning cannot delay a record by more than one step.
   */
  #thin(): void {
    const state = this.#state
    const marks = this.between(Math.min(state.first.baseOffset, this.endOffset - 1))
    const oldestMs = marks.reduce((least, { timeMs }) => Math.min(least, timeMs || least), Infinity)
    const stepMs = 2 ** Math.ceil(Math.log2(Math.max(1, (latestOf(marks) - oldestMs) / STEPS)))
    const stepOf = ({ timeMs }: AppendMark) => Math.floor(timeMs / stepMs)
    this.#marks = marks.filter((mark, at) => {
      const next = marks[at + 1]
      if (next === undefined || next.timeMs < mark.timeMs || stepOf(next) !== stepOf(mark)) {
        return true
      }
      return state.segmentAt(marks[at - 1]?.endOffset ?? 0).nextOffset <= mark.endOffset
    })
  }

  /** Drops the marks from `offset` on. If the file has any of them, `settle` must follow. */
  dropFrom(offset: number): void {
    if (offset >= this.endOffset) return
    this.#marks = this.between(0, offset)
    this.endOffset = offset
  }

  /**
   * Reads the file, and dates the other offsets by their segments. Called before recovery changes a
   * segment, when the log's end is not known yet, so `settle` must follow. Throws StorageError.
   */
  *load(hasFile: boolean): Steps<void> {
    const state = this.#state
    const bytes = hasFile ? readOrGarbage(state.deps.disk, this.#path) : undefined
    for (const { endOffset, timeMs } of decode(bytes)) this.#add(endOffset, timeMs)
    this.#savedTo = this.endOffset
    for (const segment of state.segmentsFrom(this.endOffset)) {
      this.#add(segment.next?.baseOffset ?? Number.MAX_SAFE_INTEGER, segment.modifiedMs())
      yield
    }
  }

  /**
   * Durably drops the marks past the log's end, before other records can get those offsets.
   * `isCut` says that the active segment's file has changed. Rejects with StorageError.
   */
  async settle(isCut: boolean): Promise<void> {
    const state = this.#state
    this.dropFrom(state.offsets.end)
    if (isCut && !state.active.isEmpty) this.#fileTime = 'unchecked'
    if (this.#savedTo <= this.endOffset) return
    try {
      await this.#write()
    } catch (error) {
      // Waiting for space would block the retention that frees it.
      if (!isShortage(error) || error.code !== 'ENOSPC') throw error
      if (state.deps.disk.exists(this.#path)) await state.deps.disk.remove(this.#path)
      await state.names.sync()
      this.#savedTo = 0
    }
  }

  /** Makes the log save every mark when it closes, because its files are being copied. */
  requireSave(): void {
    this.#isSaveRequired = true
  }

  /** Whether the file lacks a closed segment, or a time that the active one does not show. */
  get isSaveNeeded(): boolean {
    const { active, shared } = this.#state
    // Only replicas have retention. Any other log has no checkpoints.
    if (this.#savedTo >= this.endOffset || shared.checkpoints === undefined) return false
    const hasUnsavedSegment = active.previous !== undefined && active.baseOffset > this.#savedTo
    return hasUnsavedSegment || this.#fileTime === 'wrong' || this.#isSaveRequired
  }

  /** Like `isSaveNeeded`, but limits the saves of a log that is being copied. */
  get isSaveDue(): boolean {
    if (!this.isSaveNeeded) return false
    const { deps, shared } = this.#state
    const sinceMs = deps.clock.monotonicMs() - (this.#savedMs ?? Number.NEGATIVE_INFINITY)
    return sinceMs >= SAVE_INTERVAL_MS / shared.sizeDivisor
  }

  /** Saves the times below `offset`. The caller holds the log's lock. Rejects with StorageError. */
  async save(offset = this.#state.offsets.accepted): Promise<void> {
    this.sample()
    if (this.#savedTo < offset && this.#state.shared.checkpoints !== undefined) await this.#write()
  }

  async #write(): Promise<void> {
    const { deps, offsets } = this.#state
    const endOffset = Math.min(this.endOffset, offsets.accepted)
    await deps.disk.replaceFile(this.#path, encode(this.between(0, endOffset)))
    this.#savedTo = endOffset
    this.#savedMs = deps.clock.monotonicMs()
  }
}

export function latestOf(marks: readonly AppendMark[]): number {
  return marks.reduce((latest, { timeMs }) => Math.max(latest, timeMs), NO_APPEND_TIME)
}

const headerOf = (rows: string): string => `0 ${crc32c(Buffer.from(rows)).toString(16)}\n`

function encode(marks: readonly AppendMark[]): Buffer {
  const rows = marks.map(({ endOffset, timeMs }) => `${endOffset} ${timeMs}\n`).join('')
  return Buffer.from(headerOf(rows) + rows)
}

/** A file that is missing or corrupt has no marks. */
function decode(bytes: Buffer | undefined): AppendMark[] {
  const text = bytes?.toString('latin1') ?? ''
  const rows = text.slice(text.indexOf('\n') + 1)
  if (text !== headerOf(rows) + rows) return []
  return [...rows.matchAll(/^(\d+) (\d+)$/gm)].map((row) => ({
    endOffset: Number(row[1]),
    timeMs: Number(row[2]),
  }))
}
