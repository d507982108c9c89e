/**
 * Validators for setting values. `check` returns an error message, or undefined if the value is
 * valid. The messages resemble Kafka's, since tools display them. `describe` returns the rule as it
 * appears in the documentation.
 */

import { normalAddress } from '../../base/security/quotas.ts'
import { parseShareTopic } from '../../base/wire/queue/share-topics.ts'
import type { ParsedValue, SettingType, Validator } from './definition.ts'

const invalid = (name: string, value: unknown, reason: string) =>
  `Invalid value ${String(value)} for configuration ${name}: ${reason}`

const oneLine = (values: readonly string[]) => values.join(', ')

/** Accepts numbers from `low` to `high` inclusive. Without `high`, there is no upper bound. */
export function between(low: number, high?: number, alsoAllowed?: number): Validator {
  return {
    describe() {
      const range = high === undefined ? `[${low},...]` : `[${low},...,${high}]`
      return alsoAllowed === undefined ? range : `${range} or ${alsoAllowed}`
    },
    check(name, value) {
      if (value === null) return invalid(name, null, 'Value must be non-null')
      if (typeof value !== 'number' && typeof value !== 'bigint') return undefined
      if (alsoAllowed !== undefined) {
        if (Number(value) === alsoAllowed) return undefined
        if (value >= low && (high === undefined || value <= high)) return undefined
        return invalid(name, value, `Value must be between ${low} and ${high}, or ${alsoAllowed}`)
      }
      if (value < low) return invalid(name, value, `Value must be at least ${low}`)
      if (high !== undefined && value > high) {
        return invalid(name, value, `Value must be no more than ${high}`)
      }
      return undefined
    },
  }
}

export const atLeast = (low: number): Validator => between(low)

/** Accepts one of the given words. */
export function oneOf(...words: string[]): Validator {
  return {
    describe: () => `[${oneLine(words)}]`,
    check(name, value) {
      if (typeof value === 'string' && words.includes(value)) return undefined
      return invalid(name, value, `String must be one of: ${oneLine(words)}`)
    },
  }
}

/** Accepts one of the given words, ignoring case. */
export function oneOfAnyCase(...words: string[]): Validator {
  return {
    describe: () => `(case insensitive) [${oneLine(words)}]`,
    check(name, value) {
      if (words.some((word) => word.toUpperCase() === String(value).toUpperCase())) return undefined
      const reason = `String must be one of (case insensitive): ${oneLine(words)}`
      return invalid(name, value, reason)
    },
  }
}

export type ListRestriction = 'null' | 'empty' | 'duplicates'

/** Accepts a list of `words` (any elements if empty), except for the cases in `refuses`. */
export function listOf(words: readonly string[], ...restrictions: ListRestriction[]): Validator {
  return {
    describe() {
      const allowed = words.length > 0 ? [`[${oneLine(words)}]`] : []
      return [...allowed, ...restrictions.map((restriction) => `no ${restriction}`)].join('; ')
    },
    check(name, value) {
      if (value === null) {
        if (!restrictions.includes('null')) return undefined
        return `Configuration ${name} must not be null.`
      }
      if (!Array.isArray(value)) return undefined
      return checkElements(name, value, words, restrictions)
    },
  }
}

function checkElements(
  name: string,
  elements: readonly string[],
  words: readonly string[],
  restrictions: readonly ListRestriction[],
): string | undefined {
  if (elements.length === 0 && restrictions.includes('empty')) {
    const valid = words.length > 0 ? `[${oneLine(words)}]` : 'any non-empty value'
    return `Configuration ${name} must not be empty. Valid values include: ${valid}`
  }
  if (restrictions.includes('duplicates') && new Set(elements).size !== elements.length) {
    return `Configuration ${name} must not contain duplicate values.`
  }
  if (elements.length > 1 && elements.some((element) => element === '')) {
    return `Configuration ${name} must not contain empty values.`
  }
  const wrong = words.length > 0 ? elements.find((element) => !words.includes(element)) : undefined
  if (wrong === undefined) return undefined
  return invalid(name, wrong, `String must be one of: ${oneLine(words)}`)
}

export const anyList = (...restrictions: ListRestriction[]): Validator =>
  listOf([], ...restrictions)

export const nonEmptyText: Validator = {
  describe: () => 'non-empty string',
  check(name, value) {
    if (value !== '') return undefined
    return invalid(name, value, 'String must be non-empty')
  },
}

export const nonNullText: Validator = {
  describe: () => 'non-null string',
  check(name, value) {
    return value === null ? invalid(name, null, 'Value must be non-null') : undefined
  },
}

/** Accepts `partition:broker` pairs such as `0:1,1:2`, or `*`. */
export const throttledReplicas: Validator = {
  describe: () => '[partitionId]:[brokerId],[partitionId]:[brokerId],...',
  check(name, value) {
    if (value === null) return `Configuration ${name} must not be null.`
    if (!Array.isArray(value) || value.length === 0) return undefined
    if (value.length === 1 && value[0] === '*') return undefined
    if (value.every((element: string) => /^\d+:\d+$/.test(element))) {
      return new Set(value).size === value.length
        ? undefined
        : `Configuration ${name} must not contain duplicate values.`
    }
    const reason = "Value must be '*' or a list of partition:broker pairs, such as 0:1,0:2,1:3"
    return invalid(name, `[${oneLine(value)}]`, reason)
  },
}

const HOST_AND_COUNT = /^\s*\[?([^\s[\]]+?)\]?\s*:\s*(\d{1,9})\s*$/

/**
 * Parses `10.0.0.1:5,[::1]:7` into counts by normalized address. Invalid entries are skipped,
 * because the value may have been stored before it was validated.
 */
export function countsByAddress(text: string): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const part of text.split(',')) {
    const match = HOST_AND_COUNT.exec(part)
    const address = match === null ? undefined : normalAddress(match[1]!)
    if (address !== undefined) counts.set(address, Number(match![2]))
  }
  return counts
}

/** Returns a complaint if a value for `addressCounts` has an entry that can match no client. */
export function unmatchableAddress(text: string): string | undefined {
  const host = text
    .split(',')
    .map((part) => HOST_AND_COUNT.exec(part)?.[1])
    .find((one) => one !== undefined && normalAddress(one) === undefined)
  if (host === undefined) return undefined
  return `${host} matches no client; use an IP address instead of a host name or a range`
}

export const addressCounts: Validator = {
  describe: () => 'address:count,address:count,...',
  check(name, value) {
    const parts = String(value ?? '').split(',')
    if (parts.every((part) => part.trim() === '' || HOST_AND_COUNT.test(part))) return undefined
    return invalid(name, value, 'Value must be a list such as 10.0.0.1:5,10.0.0.2:10')
  },
}

const BY_DURATION =
  /^by_duration:P(?=.)(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?$/i

/** Returns the duration of `by_duration:PnDTnHnMn.nS`, or undefined for any other text. */
export function resetDurationMs(strategy: string): number | undefined {
  const match = BY_DURATION.exec(strategy)
  if (match === null) return undefined
  const part = (index: number) => Number(match[index] ?? 0)
  return Math.round((((part(1) * 24 + part(2)) * 60 + part(3)) * 60 + part(4)) * 1000)
}

/** Accepts an offset reset strategy for share groups. */
export const shareOffsetReset: Validator = {
  describe: () => '[latest, earliest, by_duration:PnDTnHnMn.nS]',
  check(name, value) {
    if (value === 'latest' || value === 'earliest') return undefined
    if (typeof value === 'string' && resetDurationMs(value) !== undefined) return undefined
    const reason =
      'Value must be `earliest`, `latest` or of the format `by_duration:<PnDTnHnMn.nS>`'
    return invalid(name, value, reason)
  },
}

/** Accepts the name of a topic that is not internal, or an empty string. */
export const deadLetterTopic: Validator = {
  describe: () => 'a topic name, or empty',
  check(name, value) {
    if (typeof value === 'string' && /^(?!__|\.\.?$)[\w.-]{0,249}$/.test(value)) return undefined
    return invalid(name, value, 'Value must be a valid topic name that does not start with `__`')
  },
}

export const shareTopics: Validator = {
  describe: () => '[topic] or [topic]:[name]=[value],...',
  check(name, value) {
    if (Array.isArray(value) && value.every((one) => parseShareTopic(one))) return undefined
    return invalid(name, value, 'Value must be a list of TOPIC or TOPIC:NAME=VALUE')
  },
}

/** Accepts `host:port`, or an empty string to disable the feature. */
export const hostAndPort: Validator = {
  describe: () => 'host:port, or empty',
  check(name, value) {
    if (value === '' || (typeof value === 'string' && isHostAndPort(value))) return undefined
    return invalid(name, value, 'Value must be host:port, such as 127.0.0.1:9644')
  },
}

export const hostAndPortOrAuto: Validator = {
  describe: () => 'auto, host:port, or empty',
  check: (name, value) => (value === 'auto' ? undefined : hostAndPort.check(name, value)),
}

/** The error message omits the value, which may contain a password. */
export const httpUrl: Validator = {
  describe: () => 'an http or https URL',
  check(name, value) {
    if (value === null || value === '' || isHttpUrl(String(value))) return undefined
    return (
      `Invalid value for configuration ${name}: Value must be an http or https URL, in which ` +
      'the characters %, #, / and ? of a user or password are percent-encoded'
    )
  },
}

function isHttpUrl(value: string): boolean {
  try {
    const { protocol, username, password } = new URL(value)
    decodeURIComponent(`${username}:${password}`)
    return protocol === 'http:' || protocol === 'https:'
  } catch {
    return false
  }
}

function isHostAndPort(value: string): boolean {
  const match = /^(\[[0-9a-fA-F:.]+\]|[^:/\s]*):(\d{1,5})$/.exec(value)
  return match !== null && Number(match[2]) <= 65_535
}

const INTEGER_LIMITS: Partial<Record<SettingType, readonly [bigint, bigint]>> = {
  SHORT: [-32_768n, 32_767n],
  INT: [-2_147_483_648n, 2_147_483_647n],
  LONG: [-(2n ** 63n), 2n ** 63n - 1n],
}

export type Parsed = { readonly value: ParsedValue | null } | { readonly complaint: string }

/** Parses text by type, without validators. A LONG outside the safe range becomes a bigint. */
export function parseValue(name: string, type: SettingType, raw: string | null): Parsed {
  if (raw === null) return { value: null }
  const trimmed = raw.trim()
  switch (type) {
    case 'BOOLEAN':
      return parseBoolean(name, trimmed)
    case 'SHORT':
    case 'INT':
    case 'LONG':
      return parseInteger(name, type, trimmed)
    case 'DOUBLE':
      return parseDouble(name, trimmed)
    case 'LIST':
      return { value: trimmed === '' ? [] : trimmed.split(/\s*,\s*/) }
    case 'PASSWORD':
    case 'STRING':
    case 'CLASS':
      return { value: trimmed }
  }
}

function parseBoolean(name: string, text: string): Parsed {
  const lower = text.toLowerCase()
  if (lower === 'true' || lower === 'false') return { value: lower === 'true' }
  return { complaint: invalid(name, text, 'Expected value to be either true or false') }
}

function parseInteger(name: string, type: SettingType, text: string): Parsed {
  const [low, high] = INTEGER_LIMITS[type]!
  const value = /^[+-]?\d{1,30}$/.test(text) ? BigInt(text.replace('+', '')) : undefined
  if (value === undefined || value < low || value > high) {
    return { complaint: invalid(name, text, `Not a number of type ${type}`) }
  }
  const number = Number(value)
  return { value: Number.isSafeInteger(number) ? number : value }
}

function parseDouble(name: string, text: string): Parsed {
  const value = /^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$/.test(text) ? Number(text) : Number.NaN
  if (Number.isNaN(value)) return { complaint: invalid(name, text, 'Not a number of type DOUBLE') }
  return { value }
}
