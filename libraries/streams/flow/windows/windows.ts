/** Window definitions: tumbling, hopping, sliding and session windows, and join windows. */
import { UserError } from '../../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../../base/option-names.ts'
import { type Duration, durationMs } from '../../../client/options/duration.ts'
import type { Store } from '../../stores/store.ts'
import { Calendar, type CalendarUnit } from '../../time/calendar.ts'

interface Lifetime {
  /** The grace period for out-of-order records, measured in stream time. */
  readonly graceMs: number
  readonly retentionMs: number
  /** Whether the program has declared `retention`. */
  readonly hasRetention: boolean
}

/** Fixed-size windows, tumbling or hopping. Each starts at a multiple of `advanceMs`. */
export interface TimeWindows extends Lifetime {
  readonly kind: 'time'
  readonly sizeMs: number
  readonly advanceMs: number
  /** Set for calendar windows, which differ in size and are no longer than `sizeMs`. */
  readonly calendar?: Calendar
}

/** Windows that cover [start, start + `sizeMs`] and are aligned to the records of a key. */
export interface SlidingWindows extends Lifetime {
  readonly kind: 'sliding'
  readonly sizeMs: number
}

/** Windows that group the records of a key until a period of inactivity exceeds `gapMs`. */
export interface SessionWindows extends Lifetime {
  readonly kind: 'session'
  readonly gapMs: number
}

/** The key of a windowed result: the record key and the window bounds. */
export interface Windowed<K> {
  readonly key: K
  readonly startMs: number
  /** Exclusive for tumbling and hopping windows, and inclusive for the other kinds. */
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
  /**
   * How long results can be queried. By default, they are kept for a day, or until the window
   * closes if that is later, and a query for an earlier period fails.
   */
  readonly retention?: Duration | undefined
}

const RETENTION_MS = 86_400_000
const GRACE_OPTIONS: OptionNames<Grace> = { grace: true, retention: true }

/** Defines fixed-size windows that do not overlap. For example, '1m' aggregates by the minute. */
export function tumbling(size: Duration, options: Grace): TimeWindows {
  checkOptionNames('tumbling()', options, GRACE_OPTIONS)
  return hopping(size, { ...options, every: size })
}

/** Defines overlapping windows that start at intervals of `every`. A record can be in several. */
export function hopping(
  size: Duration,
  options: Grace & { readonly every: Duration },
): TimeWindows {
  const sizeMs = wholeMs('the window size', size, 1)
  checkOptionNames('hopping()', options, { ...GRACE_OPTIONS, every: true })
  const advanceMs = wholeMs('every', options.every, 1)
  if (advanceMs > sizeMs) {
    throw new UserError(`every (${options.every}) must not exceed the window size (${size})`)
  }
  return { kind: 'time', sizeMs, advanceMs, ...lifetimeOf(options, sizeMs) }
}

/**
 * Defines windows that are the days, weeks, months or years of a time zone. Weeks begin on Monday.
 */
export function calendar(
  unit: CalendarUnit,
  options: Grace & { readonly timeZone: string },
): TimeWindows {
  checkOptionNames('calendar()', options, { ...GRACE_OPTIONS, timeZone: true })
  const { timeZone, ...rest } = options
  const periods = new Calendar(unit, timeZone)
  return { ...tumbling(periods.longestMs, rest), calendar: periods }
}

/**
 * Defines sliding windows (KIP-450): one for each distinct set of a key's records that are at most
 * `size` apart. They answer questions such as "were there four in any five minutes?".
 */
export function sliding(size: Duration, options: Grace): SlidingWindows {
  checkOptionNames('sliding()', options, GRACE_OPTIONS)
  const sizeMs = wholeMs('the window size', size, 1)
  return { kind: 'sliding', sizeMs, ...lifetimeOf(options, sizeMs) }
}

/** Defines session windows, which end when a key has had no records for `gap`. */
export function session(gap: Duration, options: Grace): SessionWindows {
  checkOptionNames('session()', options, GRACE_OPTIONS)
  const gapMs = wholeMs('the session gap', gap, 1)
  return { kind: 'session', gapMs, ...lifetimeOf(options, gapMs) }
}

export type Windows = TimeWindows | SlidingWindows | SessionWindows
export type Span = Pick<Store, 'kind' | 'sizeMs' | 'lagMs' | 'reachMs' | 'retentionMs'>

/** Returns the properties of a store that follow from its windows. */
export function spanOf(windows: Windows): Span {
  const { kind, graceMs } = windows
  if (kind === 'session')
    return { ...windows, sizeMs: 0, lagMs: windows.gapMs + graceMs, reachMs: 2 * windows.gapMs }
  const { sizeMs } = windows
  if (kind === 'sliding') return { ...windows, lagMs: sizeMs + graceMs, reachMs: 2 * sizeMs }
  // The last timestamp in a time window is one less than its end.
  return { ...windows, kind: 'window', lagMs: sizeMs - 1 + graceMs, reachMs: 0 }
}

/** How far apart in time the records of a stream-stream join may be. */
export interface JoinWindow {
  /** How long before the left record the right record may be. Default: 0. */
  readonly before?: Duration | undefined
  /** How long after the left record the right record may be. Default: 0. */
  readonly after?: Duration | undefined
  /** How long to wait for out-of-order records, measured in stream time. */
  readonly grace: Duration
}

export type JoinBounds = Readonly<Record<'beforeMs' | 'afterMs' | 'graceMs', number>>

export function joinBoundsOf(window: JoinWindow): JoinBounds {
  checkOptionNames('a join window', window, { before: true, after: true, grace: true })
  const { before, after, grace } = window
  if (before === undefined && after === undefined) {
    throw new UserError("a join window needs before or after, as in { after: '10m', grace: '1m' }")
  }
  return {
    beforeMs: wholeMs('before', before ?? 0, 0),
    afterMs: wholeMs('after', after ?? 0, 0),
    graceMs: wholeMs('grace', grace, 0),
  }
}

function lifetimeOf({ grace, retention }: Grace, sizeMs: number): Lifetime {
  const graceMs = wholeMs('grace', grace, 0)
  const leastMs = sizeMs + graceMs
  const hasRetention = retention !== undefined
  const retentionMs = wholeMs('retention', retention ?? Math.max(RETENTION_MS, leastMs), 1)
  if (retentionMs >= leastMs) return { graceMs, retentionMs, hasRetention }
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
export function firstStartMs(windows: Spacing, timeMs: number): number {
  const { sizeMs, advanceMs = sizeMs, calendar } = windows
  if (calendar !== undefined) return calendar.periodAt(timeMs).startMs
  return Math.floor(Math.max(0, timeMs - sizeMs + advanceMs) / advanceMs) * advanceMs
}

type Spacing = Pick<Store, 'sizeMs' | 'advanceMs' | 'calendar'>
type Closing = Pick<Store, 'sizeMs' | 'lagMs' | 'calendar'>

/** Returns the end of the window that starts at a time. */
export function endMsOf({ sizeMs, calendar }: Spacing, startMs: number): number {
  return calendar === undefined ? startMs + sizeMs : calendar.periodAt(startMs).endMs
}

/** Returns the event time at which a window closes, given the time in its store key. */
export function closesAtMs({ sizeMs, lagMs, calendar }: Closing, keyMs: number): number {
  return (calendar === undefined ? keyMs : calendar.periodAt(keyMs).endMs - sizeMs) + lagMs + 1
}

/** Returns the time in the store keys before which all windows have closed at an event time. */
export function closedBeforeMs({ sizeMs, lagMs, calendar }: Closing, eventMs: number): number {
  return calendar === undefined
    ? eventMs - lagMs
    : calendar.periodAt(eventMs - lagMs + sizeMs - 1).startMs
}
