/**
 * Tracks the progress of the tasks that write to a sorted partition, as its reader sees it.
 *
 * Several upstream tasks, the writers, append to a repartition topic at their own pace. The reader
 * processes their records in stamp order, so it may release a record only when no writer can still
 * send an earlier one. Each writer therefore follows its records with reports (reports.ts), from
 * which this module derives two limits: `bound` for records, and `timeMs` for windows and timers.
 *
 * For example, a writer has processed its input up to stamp 5, and at 12:00 its next input record
 * had stamp 9. Another writer's record with stamp 7 is released if its input existed at 12:00. If
 * that input is newer, the first writer may since have received stamp 6, so the record waits.
 */
import { assert } from '../../../base/assert.ts'
import { Feed, type Highest } from './feed.ts'
import type { Reports } from './reports.ts'
import {
  END,
  earlier,
  isBefore,
  later,
  type ProgressMs,
  START,
  type Stamp,
  type WallMs,
} from './stamp.ts'

/**
 * The last report of one writer. Invariant: `done` is not after `next`. Both can move back, because
 * a task that has a new owner reports from its committed position. A writer that has not reported
 * yet holds all records back.
 */
interface Writer {
  /** The writer's time, which follows that of the others while the writer has no input. */
  readonly feed: Feed
  /** The writer has sent all its records before this stamp. */
  done: Stamp
  /** The input that existed at `asOfMs` causes no more records before this stamp. */
  next: Stamp
  asOfMs: WallMs
}

/** The task that reads the partition. */
export interface Listener {
  /** Returns the time that a quiet feed of the task follows. */
  highest(): Highest
  /** Called when a writer asks all tasks to report on the input that existed at a time. */
  onWanted(wantedMs: WallMs): void
}

/** Limits how long a writer whose wall clock is behind delays the others. */
const REPORT_AGE_MS_MAX = 5000

export class Upstream {
  /** Changes whenever the results of `bound` may change. */
  version = 0
  /** The lowest time among the writers, or the committed one at first. It never decreases. */
  timeMs: ProgressMs
  /** The highest time that any writer has reported, or -1. It never decreases. */
  highestMs: ProgressMs = -1
  /** The writers have reported on the input that existed at this time. */
  asOfMs: WallMs = Number.NEGATIVE_INFINITY
  /** Set by `expect`, which precedes all reports. */
  #listener: Listener | undefined
  /** The writers by the names in their reports. A writer is never removed. */
  readonly #writers = new Map<string, Writer>()

  constructor(timeMs: ProgressMs) {
    this.timeMs = timeMs
  }

  /** False until the task that reads the partition has all its inputs. */
  get isKnown(): boolean {
    return this.#listener !== undefined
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

  /** Adds the tasks that write to the partition. Reports of any other task are ignored. */
  expect(names: readonly string[], listener: Listener): void {
    this.#listener = listener
    const added = () => ({ feed: new Feed(this.timeMs), done: START, next: START, asOfMs: -1 })
    for (const name of names) this.#writers.getOrInsertComputed(name, added)
    this.#update()
  }

  /** Applies reports that were written after `writtenAfterMs`. */
  onReports({ atMs, wantedMs, tasks }: Reports, writtenAfterMs: WallMs): void {
    assert(this.#listener !== undefined, 'the writers are known before their reports are read')
    const quiet: (readonly [Feed, number])[] = []
    for (const { writer: name, timeMs, quietMs, done, next, asOfMs } of tasks) {
      const writer = this.#writers.get(name)
      if (writer === undefined) continue
      writer.done = done
      writer.next = later(done, next)
      writer.asOfMs = asOfMs + Math.max(0, writtenAfterMs - atMs - REPORT_AGE_MS_MAX)
      if (quietMs === undefined || timeMs > writer.feed.ownMs) writer.feed.onActive(timeMs)
      if (quietMs !== undefined) quiet.push([writer.feed, quietMs])
      this.highestMs = Math.max(this.highestMs, timeMs)
    }
    const highest = this.#listener.highest()
    for (const [feed, quietMs] of quiet) feed.onQuiet(atMs, quietMs, highest)
    this.#listener.onWanted(wantedMs)
    this.#update()
  }

  /** Returns the earliest stamp that the input which existed at `seenMs` can still cause. */
  bound(seenMs: WallMs): Stamp {
    let bound = END
    for (const { done, next, asOfMs } of this.#writers.values()) {
      bound = earlier(bound, asOfMs >= seenMs ? next : done)
    }
    return bound
  }

  #update(): void {
    const beforeMs = this.timeMs
    this.version++
    this.timeMs = this.asOfMs = Number.POSITIVE_INFINITY
    for (const { feed, done, next, asOfMs } of this.#writers.values()) {
      assert(!isBefore(next, done), 'the next record of a writer follows those that it has sent')
      this.timeMs = Math.min(this.timeMs, feed.timeMs)
      this.asOfMs = Math.min(this.asOfMs, asOfMs)
    }
    assert(this.timeMs >= beforeMs, 'the time of a sorted partition never goes back')
  }
}
