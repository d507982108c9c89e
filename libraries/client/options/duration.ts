/** A duration is a string with a unit, such as '30s', or a number of milliseconds. */
import { UserError } from '../../../base/errors.ts'

export type Duration = number | `${number}${'ms' | 's' | 'm' | 'h' | 'd'}`

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
}

/** Converts a duration to milliseconds. Throws UserError if it is malformed. */
export function durationMs(duration: Duration): number {
  const [, count, unit = 'ms'] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)?$/.exec(String(duration)) ?? []
  if (count !== undefined) return Number(count) * UNITS_MS[unit]!
  const examples = "'500ms', '30s', '5m', '1h' or '1d'"
  throw new UserError(`invalid duration '${duration}'; use a value such as ${examples}`)
}
