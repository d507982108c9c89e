/** Converts between ISO 8601 text and counts of time units, without losing digits. */

const TIMESTAMP =
  /^((?:[+-]\d\d)?\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d)(:\d\d)?(?:\.(\d{1,9}))?(Z|[+-]\d\d:?\d\d)?)?$/
const DURATION = /^(-?)(\d{1,12})(?:\.(\d{1,9}))?s$/

/** `count` is in units of 10^-`digits` seconds. Returns undefined beyond the range of a Date. */
export function isoTime(count: number | bigint, digits: number): string | undefined {
  const unit = 10n ** BigInt(digits)
  const fraction = ((BigInt(count) % unit) + unit) % unit
  const text: string | null = new Date(Number((BigInt(count) - fraction) / unit) * 1000).toJSON()
  return text?.replace('.000Z', `.${String(fraction).padStart(digits, '0')}Z`)
}

/**
 * The inverse of `isoTime`, which also takes a Date. A time without a zone is in UTC. Returns
 * undefined for an invalid time, and for one that is more precise than the unit.
 */
export function timeCount(time: unknown, digits: number): bigint | undefined {
  const dateMs = digits >= 3 && isDate(time) ? time.getTime() : Number.NaN
  if (!Number.isNaN(dateMs)) return BigInt(dateMs) * 10n ** BigInt(digits - 3)
  const text: unknown = isDate(time) ? time.toJSON() : time
  const found = typeof text === 'string' ? TIMESTAMP.exec(text) : null
  if (found === null) return undefined
  const [, day, minutes = '00:00', seconds = ':00', fraction = '', zone = 'Z'] = found
  const timeMs = Date.parse(`${day}T${minutes}${seconds}${zone}`)
  // Date.parse accepts 30 February.
  const exists = new Date(`${day}T00:00Z`).toJSON()?.startsWith(day!)
  if (Number.isNaN(timeMs) || !exists || /[1-9]/.test(fraction.slice(digits))) return undefined
  const units = BigInt(fraction.slice(0, digits).padEnd(digits, '0'))
  return BigInt(timeMs / 1000) * 10n ** BigInt(digits) + units
}

/** Returns the nanoseconds of a Protobuf duration such as `1.5s`. */
export function durationNanos(text: string): bigint | undefined {
  const [, sign, seconds, fraction = ''] = DURATION.exec(text) ?? []
  return seconds === undefined ? undefined : BigInt(sign + seconds + fraction.padEnd(9, '0'))
}

/** Unlike `instanceof`, this also holds for a Date from another realm, as under Jest. */
export const isDate = (value: unknown): value is Date =>
  Object.prototype.toString.call(value) === '[object Date]'

export const dateOf = (timeMs: number): Date => new Date(timeMs)
