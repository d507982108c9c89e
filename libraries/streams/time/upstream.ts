/** What the reader of a sorted partition knows about the tasks that write to it. */
import { Feed, type Highest } from './feed.ts'
import type { Reports } from './reports.ts'
import { END, earlier, later, type ProgressMs, START, type Stamp, type WallMs } from './stamp.ts'

interface Writer {
  readonly feed: Feed
  done: Stamp
  next: Stamp
  asOfMs: WallMs
  hasReported: boolean
  isAwaited: boolean
}

/** The task that reads the partition. */
export interface Listener {
  /** Returns the time that a quiet feed of the task follows. */
  highest(): Highest
  onWanted(wantedMs: WallMs): void
}

/** Limits how long a writer whose wall clock is behind delays the others. */
const REPORT_AGE_MS_MAX = 5000

export class Upstream {
  /** Changes whenever the results of `bound` may change. */
  version = 0
  /** The lowest and the highest time among the writers. */
  timeMs: ProgressMs
  highestMs: ProgressMs = -1
  /** The writers have reported on the input that existed at this time. */
  asOfMs: WallMs = Number.NEGATIVE_INFINITY
  #listener: Listener | undefined
  readonly #writers = new Map<string, Writer>()

  constructor(timeMs: ProgressMs) {
    this.timeMs = timeMs
  }

  /** False until the task that reads the partition has all its inputs. */
  get isKnown(): boolean {
    return this.#listener !== undefined
  }

  /** Whether records wait for every writer. */
  get isComplete(): boolean {
    for (const { isAwaited } of this.#writers.values()) if (!isAwaited) return false
    return true
  }

  /** The longest wait among the writers, or undefined if one of them has records. */
  get quietMs(): number | undefined {
    let longestMs = 0
    for (const { feed } of this.#writers.values()) {
      if (feed.quietMs === undefined) return undefined
      longestMs = Math.max(longestMs, feed.quietMs)
    }
    return longestMs
  }

  /**
   * Adds the tasks that write to the partition. Reports of any other task are ignored. Unless
   * `mustReport`, records do not wait for a task that has not reported yet.
   */
  expect(names: readonly string[], mustReport: boolean, listener: Listener): void {
    this.#listener = listener
    for (const name of names) {
      const writer = this.#writers.get(name) ?? this.#add(name)
      writer.isAwaited = mustReport || writer.hasReported
    }
    this.#update()
  }

  /** Applies reports that were written after `writtenAfterMs`. */
  onReports({ atMs, wantedMs, tasks }: Reports, writtenAfterMs: WallMs): void {
    const quiet: (readonly [Feed, number])[] = []
    for (const { writer: name, timeMs, quietMs, done, next, asOfMs } of tasks) {
      const writer = this.#writers.get(name)
      if (writer === undefined) continue
      writer.done = done
      writer.next = later(done, next)
      writer.asOfMs = asOfMs + Math.max(0, writtenAfterMs - atMs - REPORT_AGE_MS_MAX)
      writer.hasReported = writer.isAwaited = true
      if (quietMs === undefined || timeMs > writer.feed.ownMs) writer.feed.onActive(timeMs)
      if (quietMs !== undefined) quiet.push([writer.feed, quietMs])
      this.highestMs = Math.max(this.highestMs, timeMs)
    }
    const highest = this.#listener!.highest()
    for (const [feed, quietMs] of quiet) feed.onQuiet(atMs, quietMs, highest)
    this.#listener!.onWanted(wantedMs)
    this.#update()
  }

  /** Returns the earliest stamp that the input which existed at `seenMs` can still cause. */
  bound(seenMs: WallMs): Stamp {
    let bound = END
    for (const { done, next, asOfMs, isAwaited } of this.#writers.values()) {
      if (isAwaited) bound = earlier(bound, asOfMs >= seenMs ? next : done)
    }
    return bound
  }

  #add(name: string): Writer {
    const unknown = { done: START, next: START, asOfMs: -1, hasReported: false, isAwaited: true }
    const writer = { feed: new Feed(this.timeMs), ...unknown }
    this.#writers.set(name, writer)
    return writer
  }

  #update(): void {
    this.version++
    this.timeMs = this.asOfMs = Number.POSITIVE_INFINITY
    for (const { feed, asOfMs, isAwaited } of this.#writers.values()) {
      this.timeMs = Math.min(this.timeMs, feed.timeMs)
      if (isAwaited) this.asOfMs = Math.min(this.asOfMs, asOfMs)
    }
  }
}
