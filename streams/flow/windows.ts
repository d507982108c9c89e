/** Window definitions: tumbling, hopping and session windows. */
import { UserError } from '../../base/errors.ts'
import { type Duration, durationMs } from '../duration.ts'

/** Fixed-size windows, tumbling or hopping. Each starts at a multiple of `advanceMs`. */
export interface TimeWindows {
  readonly kind: 'time'
  readonly sizeMs: number
  readonly advanceMs: number
  /** The grace period for out-of-order records, measured in stream time. */
  readonly graceMs: number
  readonly retentionMs: number
}

/** Windows that group the records of a key until a period of inactivity exceeds `gapMs`. */
export interface SessionWindows {
  readonly kind: 'session'
  readonly gapMs: number
  readonly graceMs: number
  readonly retentionMs: number
}

/** The key of a windowed result: the record key and the window bounds. */
export interface Windowed<K> {
  readonly key: K
  readonly startMs: number
  /** Exclusive for time windows. For a session, this is the timestamp of its last record. */
  readonly endMs: number
}

/** A record that arrived after its window had closed. */
export interface Late<V> {
  readonly value: V
  readonly startMs: number
  readonly endMs: number
}

/** The grace period and retention of a window definition. */
export interface Grace {
  /**
   * How long after its end a window still accepts records, measured in stream time (record
   * timestamps). Use '0s' if records arrive in order.
   */
  readonly grace: Duration
  /** How long results can be queried. Default: one day, or until the window closes if later. */
  readonly retention?: Duration
}

const RETENTION_MS = 86_400_000

/** Defines fixed-size windows that do not overlap. For example, '1m' aggregates by the minute. */
export function tumbling(size: Duration, options: Grace): TimeWindows {
  return hopping(size, { ...options, every: size })
}

/** Defines overlapping windows that start at intervals of `every`. A record can be in several. */
export function hopping(
  size: Duration,
  options: Grace & { readonly every: Duration },
): TimeWindows {
  const sizeMs = wholeMs('the window size', size, 1)
  const advanceMs = wholeMs('every', options.every, 1)
  if (advanceMs > sizeMs) {
    throw new UserError(`every (${options.every}) must not exceed the window size (${size})`)
  }
  const graceMs = wholeMs('grace', options.grace, 0)
  return { kind: 'time', sizeMs, advanceMs, graceMs, retentionMs: kept(options, sizeMs + graceMs) }
}

/** Defines session windows, which end when a key has had no records for `gap`. */
export function session(gap: Duration, options: Grace): SessionWindows {
  const gapMs = wholeMs('the session gap', gap, 1)
  const graceMs = wholeMs('grace', options.grace, 0)
  return { kind: 'session', gapMs, graceMs, retentionMs: kept(options, gapMs + graceMs) }
}

function kept({ retention }: Grace, leastMs: number): number {
  if (retention === undefined) return Math.max(RETENTION_MS, leastMs)
  const retentionMs = wholeMs('retention', retention, 1)
  if (retentionMs >= leastMs) return retentionMs
  throw new UserError(`retention (${retention}) must cover the window and its grace period`)
}

function wholeMs(what: string, duration: Duration, leastMs: number): number {
  const ms = durationMs(duration)
  if (Number.isSafeInteger(ms) && ms >= leastMs) return ms
  throw new UserError(
    `${what} must be a whole number of milliseconds, at least ${leastMs}, not ${duration}`,
  )
}

/** Returns the start of the earliest window that contains a timestamp. */
export function firstStartMs({ sizeMs, advanceMs }: TimeWindows, timeMs: number): number {
  return Math.floor(Math.max(0, timeMs - sizeMs + advanceMs) / advanceMs) * advanceMs
}
