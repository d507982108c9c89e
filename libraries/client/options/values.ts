/** Validates the values of options. All functions throw UserError. */
import { UserError } from '../../../base/errors.ts'
import { type Duration, durationMs } from './duration.ts'

/** The limit of timers and of most numbers in Kafka's protocol. */
export const INT_MAX = 2 ** 31 - 1

export function between(name: string, value: number, min: number, max = INT_MAX): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw new UserError(`${name} must be an integer from ${min} to ${max}, not ${value}`)
}

/** Returns a duration of any length in whole milliseconds. */
export function spanMs(name: string, duration: Duration, minMs: number): number {
  const ms = Math.ceil(durationMs(duration))
  if (ms < minMs) throw new UserError(`${name} must be at least ${minMs} ms, not ${duration}`)
  return ms
}

/** Returns a duration in whole milliseconds that a timer can wait for. */
export function wholeMs(name: string, duration: Duration, minMs = 0): number {
  const ms = spanMs(name, duration, minMs)
  if (ms <= INT_MAX) return ms
  throw new UserError(`${name} must be at most 24 days, not ${duration}`)
}

export function oneOf<T>(name: string, value: T, choices: readonly T[]): T {
  if (choices.includes(value)) return value
  const shown = (one: T) => (typeof one === 'string' ? `'${one}'` : String(one))
  const list = `${choices.slice(0, -1).map(shown).join(', ')} or ${shown(choices.at(-1)!)}`
  throw new UserError(`${name} must be ${list}, not ${shown(value)}`)
}

/** Checks options that are booleans, because a string such as 'false' would count as true. */
export function checkFlags<T>(options: T, ...names: (keyof T & string)[]): void {
  for (const name of names) oneOf<unknown>(name, options[name] ?? false, [true, false])
}

export function text(name: string, value: unknown): string {
  if (typeof value === 'string' && value !== '') return value
  throw new UserError(`${name} must be a non-empty string, not ${JSON.stringify(value)}`)
}

export function callback<T>(name: string, value: T): T {
  if (value === undefined || typeof value === 'function') return value
  throw new UserError(`${name} must be a function, not ${String(value)}`)
}

export function list<T>(name: string, values: readonly T[]): readonly T[] {
  if (Array.isArray(values)) return values
  throw new UserError(`${name} must be an array, not ${JSON.stringify(values)}`)
}

/** A place in a partition, which a lookup turns into an offset. */
export type OffsetSpec =
  'earliest' | 'latest' | { readonly offset: number } | { readonly timeMs: number }

/** Database drivers return 64-bit integers as strings or bigints. */
export function isOffset(position: unknown): boolean {
  if (typeof position === 'string') return /^-?\d+$/.test(position)
  return typeof position === 'number' || typeof position === 'bigint'
}

export function offsetSpecOf(name: string, position: unknown): OffsetSpec {
  if (position === 'earliest' || position === 'latest') return position
  if (isOffset(position))
    return { offset: between(name, Number(position), 0, Number.MAX_SAFE_INTEGER) }
  const timeMs = (position as { getTime?: () => number } | null)?.getTime?.() ?? Number.NaN
  // Negative timestamps have special meanings in ListOffsets.
  if (!Number.isNaN(timeMs)) return { timeMs: Math.max(timeMs, 0) }
  throw new UserError(
    `${name} must be 'earliest', 'latest', an offset or a Date, not ${String(position)}`,
  )
}
