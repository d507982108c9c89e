/** The options --since and --until, which select records by their timestamps. */
import { Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { parseIsoTime } from '../../http/decoder/iso-time.ts'
import { printStatus } from '../output.ts'
import { EXIT, parseDuration } from './session.ts'

export { parseDuration }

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
const WITHOUT_ZONE = /^[\d-]+[T ][\d:.]+$/i

export const sinceOption = (): Option =>
  new Option('--since <time>', 'Read records from this time on, such as 15m or 2026-03-01T12:00Z')

export const untilOption = (): Option =>
  new Option('--until <time>', 'Read only records from before this time, such as 1h or 2026-03-02')

/** A duration counts back from `nowMs`, and a time without a zone is in UTC. Throws UserError. */
export function timeRangeOf({ since, until }: TimeOptions, nowMs: number): TimeRange {
  const timeOf = (text: string, name: string) => {
    const agoMs = parseDuration(text)
    const timeMs = agoMs >= 0 ? nowMs - agoMs : parseIsoTime(text.replace(WITHOUT_ZONE, '$&Z'))
    if (Number.isSafeInteger(timeMs)) return timeMs
    const forms = 'a duration such as 15m, or a time such as 2026-03-01T12:00Z'
    throw new UserError(`${name} must be ${forms}, not '${text}'`, EXIT.usage)
  }
  return {
    sinceMs: since === undefined ? ALL_TIME.sinceMs : timeOf(since, '--since'),
    untilMs: until === undefined ? ALL_TIME.untilMs : timeOf(until, '--until'),
  }
}

/** Throws UserError if the range is empty, and warns if it has not started yet. */
export function checkedRange(options: TimeOptions, nowMs: number): TimeRange {
  const range = timeRangeOf(options, nowMs)
  if (range.sinceMs >= range.untilMs) {
    throw new UserError('--since must be earlier than --until', EXIT.usage)
  }
  if (range.sinceMs > nowMs) {
    const now = new Date(nowMs).toISOString()
    printStatus(`warning: --since ${options.since} is in the future; the time is now ${now}`)
  }
  return range
}

export const isWithin = (range: TimeRange, record: { readonly timestampMs: number }): boolean =>
  record.timestampMs >= range.sinceMs && record.timestampMs < range.untilMs
