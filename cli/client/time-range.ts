/** The options --since and --until, which select records by their timestamps. */
import { Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { parseIsoTime } from '../../http/decoder/iso-time.ts'
import { type Duration, durationMs } from '../../libraries/client/options/duration.ts'
import { EXIT } from './session.ts'

export interface TimeOptions {
  readonly since?: string
  readonly until?: string
}

/** The start is included and the end is not. Either may be infinite. */
export interface TimeRange {
  readonly sinceMs: number
  readonly untilMs: number
}

export const ALL_TIME: TimeRange = { sinceMs: -Infinity, untilMs: Infinity }
const DURATION = /^\d+(\.\d+)?(ms|s|m|h|d)$/

export const sinceOption = (): Option =>
  new Option('--since <time>', 'Read records from this time on, such as 15m or 2026-03-01T12:00Z')

export const untilOption = (): Option =>
  new Option('--until <time>', 'Read only records from before this time, such as 1h or 2026-03-02')

/** Returns the milliseconds of a duration that has a unit, or NaN. */
export const parseDuration = (text: string): number =>
  DURATION.test(text) ? Math.round(durationMs(text as Duration)) : Number.NaN

/** A duration counts back from `nowMs`. Throws UserError. */
export function timeRangeOf({ since, until }: TimeOptions, nowMs: number): TimeRange {
  const timeOf = (text: string, name: string) => {
    const timeMs = DURATION.test(text) ? nowMs - parseDuration(text) : parseIsoTime(text)
    if (Number.isSafeInteger(timeMs)) return timeMs
    const forms = 'a duration such as 15m, or a time such as 2026-03-01T12:00Z'
    throw new UserError(`${name} must be ${forms}, not '${text}'`, EXIT.usage)
  }
  return {
    sinceMs: since === undefined ? ALL_TIME.sinceMs : timeOf(since, '--since'),
    untilMs: until === undefined ? ALL_TIME.untilMs : timeOf(until, '--until'),
  }
}

/** Throws UserError if the range is empty. */
export function checkedRange(options: TimeOptions, nowMs: number): TimeRange {
  const range = timeRangeOf(options, nowMs)
  if (range.sinceMs < range.untilMs) return range
  throw new UserError('--since must be earlier than --until', EXIT.usage)
}

export const isWithin = (range: TimeRange, record: { readonly timestampMs: number }): boolean =>
  record.timestampMs >= range.sinceMs && record.timestampMs < range.untilMs
