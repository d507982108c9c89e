/** Interprets a parsed filter. No part of a filter is ever compiled to JavaScript. */
import { isLosslessNumber, stringify } from 'lossless-json'
import { searchPatternOf } from '../../base/pattern.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'
import type { Excerpt } from '../api/records.ts'
import { Content, unescaped } from './content.ts'
import {
  exactNumber,
  type Filter,
  FilterError,
  type Literal,
  type Operator,
  type Path,
} from './filter-syntax.ts'
import { type Span, TextSearch } from './text-search.ts'

/** A record whose key and value are decoded only if the filter needs them. */
export interface Candidate {
  readonly partition: number
  readonly record: LogRecord
  readonly key: Content | null
  readonly value: Content | null
}

/** A record that cannot be decoded as far as the filter needs is neither a match nor a miss. */
export type Verdict =
  | { readonly kind: 'miss' }
  | { readonly kind: 'match'; readonly excerpt?: () => Excerpt }
  | { readonly kind: 'unknown'; readonly reason: string }

export type Predicate = (candidate: Candidate) => Verdict

const MISS: Verdict = { kind: 'miss' }
const MATCH: Verdict = { kind: 'match' }
const SHOWN_KEY_LENGTH_MAX = 16
const NUMERIC = /^-?\d+(\.\d+)?([eE][+-]?\d+)?$/
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
/** The characters of an excerpt. Few come before the match, so that a phone shows it. */
const EXCERPT = { before: 24, match: 160, after: 80 }

/** Throws FilterError for an invalid regular expression. */
export async function predicateOf(filter: Filter): Promise<Predicate> {
  switch (filter.kind) {
    case 'text':
      return containsText(filter.text)
    case 'and':
    case 'or':
      return combined(filter.kind, await Promise.all(filter.terms.map(predicateOf)))
    case 'not': {
      const term = await predicateOf(filter.term)
      return (candidate) => {
        const verdict = term(candidate)
        return { miss: MATCH, match: MISS, unknown: verdict }[verdict.kind]
      }
    }
    case 'exists': {
      const isWhole = filter.path.steps.length === 0
      return onField(filter.path, null, ([value]) =>
        value === undefined || (isWhole && value === null) ? undefined : () => spanOf(value),
      )
    }
    case 'regex': {
      const find = await searchPatternOf(filter.source)
      if (find === undefined) {
        throw new FilterError('the regular expression is not valid RE2 syntax', filter.column)
      }
      return onField(filter.path, filter.source, (values) => {
        for (const text of values.filter(isScalar).map(String)) {
          const found = find(text)
          if (found !== undefined) return () => ({ text, ...found })
        }
        return undefined
      })
    }
    case 'compare': {
      const { path, operator, literal } = filter
      const part = operator === 'contains' ? String(literal) : undefined
      // The bytes of a binary integer can happen to be printable, and are then shown as text.
      const mayBeBinary = path.steps.length === 0 && (operator === '=' || operator === '!=')
      return onField(path, literal, (found, content) => {
        const integer = mayBeBinary ? content?.integer : undefined
        const values = integer === undefined ? found : [integer, ...found]
        if (!holds(values, operator, literal)) return undefined
        const matching = () => values.find((value) => holds([value], operator, literal))
        return () => spanOf(operator === '!=' ? values.at(-1) : matching(), part)
      })
    }
  }
}

/** Three-valued logic: an unknown term matters only if no other term decides. */
function combined(kind: 'and' | 'or', terms: readonly Predicate[]): Predicate {
  const deciding = kind === 'and' ? 'miss' : 'match'
  return (candidate) => {
    let result = kind === 'and' ? MATCH : MISS
    for (const term of terms) {
      const verdict = term(candidate)
      if (verdict.kind === deciding) return verdict
      if (result === MATCH || verdict.kind === 'unknown') result = verdict
    }
    return result
  }
}

/**
 * Returns why a miss proves nothing. Short binary data is taken for a number or a UUID, but a value
 * only if the search is for one.
 */
function whyUnsure(
  content: Content | null | undefined,
  root: Path['root'],
  wanted: Literal,
): string | undefined {
  if (!content || wanted === null) return content?.failure
  const { reading } = content
  if (reading === undefined) return content.whyNoText
  const isComparable = (reading.type === 'uuid' ? UUID : NUMERIC).test(String(wanted).toLowerCase())
  return root !== 'value' || isComparable ? undefined : content.whyNoText
}

/** `test` returns undefined for a miss, or else a function that locates the match. */
function onField(
  path: Path,
  wanted: Literal,
  test: (values: unknown[], content: Content | null | undefined) => (() => Span) | undefined,
): Predicate {
  const { root, steps } = path
  return (candidate) => {
    const content = root === 'key' || root === 'value' ? candidate[root] : undefined
    const locate = test(valuesAt(path, candidate), content)
    const reason =
      (steps.length > 0 && content?.whyNoFields) || (!locate && whyUnsure(content, root, wanted))
    if (reason) return { kind: 'unknown', reason }
    if (locate === undefined) return MISS
    // A list shows the position, a null and a short key in any case.
    const isShortKey = root === 'key' && (content?.searchText.length ?? 0) <= SHOWN_KEY_LENGTH_MAX
    const isShown = root !== 'header' && (!content || isShortKey)
    return isShown ? MATCH : matchAt([root, ...steps].join('.'), locate)
  }
}

function spanOf(value: unknown, part?: string): Span {
  const text = typeof value === 'string' ? value : (stringify(value) ?? '')
  const start = part === undefined ? -1 : text.indexOf(part)
  return start < 0
    ? { text, start: 0, end: text.length }
    : { text, start, end: start + part!.length }
}

function matchAt(field: string, locate: () => Span): Verdict {
  const excerpt = () => {
    const { text, start, end: wholeEnd } = locate()
    const end = Math.min(wholeEnd, start + EXCERPT.match)
    const from = Math.max(0, start - EXCERPT.before)
    const to = end + (end === wholeEnd ? EXCERPT.after : 0)
    // Do not keep half of a surrogate pair.
    const part = (a: number, b: number) => text.slice(a, b).replace(/^\p{Cs}|\p{Cs}$/gu, '')
    return {
      field: field.slice(0, EXCERPT.match),
      before: (from > 0 ? '…' : '') + part(from, start),
      match: part(start, end),
      after: part(end, to) + (to < text.length ? '…' : ''),
    }
  }
  return { kind: 'match', excerpt }
}

function containsText(text: string): Predicate {
  const search = new TextSearch(text)
  return (candidate) => {
    for (const field of ['value', 'key'] as const) {
      const span = candidate[field] && search.inContent(candidate[field])
      if (span) return matchAt(field, () => span)
    }
    let reason = whyUnsure(candidate.value, 'value', text) ?? whyUnsure(candidate.key, 'key', text)
    for (const { key, value } of candidate.record.headers) {
      const content = value && new Content(value, 'auto')
      const span = (content && search.inContent(content)) ?? search.inText(key)
      if (span) return matchAt(`header.${key}`, () => span)
      reason ??= whyUnsure(content, 'header', text)
    }
    return reason === undefined ? MISS : { kind: 'unknown', reason }
  }
}

function spellingsOf(text: string): string[] {
  const plain = unescaped(text)
  return plain === text ? [text] : [text, plain]
}

/** Adds the number or the UUID that binary data is displayed as. */
function textsOf(content: Content, stored: string): string[] {
  const { reading } = content
  return reading === undefined ? [stored] : [reading.text, stored]
}

/**
 * Returns nothing if the field is missing. There are several values if a header is repeated, or
 * if a whole key or value can be read both as text and as data, such as the JSON string `"a"`.
 */
function valuesAt({ root, steps }: Path, candidate: Candidate): unknown[] {
  const { record } = candidate
  if (root === 'partition') return [candidate.partition]
  if (root === 'offset') return [record.offset]
  if (root === 'timestamp') return [record.timestampMs]
  if (root === 'header') {
    const headers = record.headers.filter(({ key }) => key === steps[0])
    return headers.flatMap(({ value }) =>
      value === null ? [null] : textsOf(new Content(value, 'auto'), value.toString()),
    )
  }
  const content = candidate[root]
  if (content === null) return steps.length === 0 ? [null] : []
  const value = fieldAt(content.data, steps)
  // A displayed time also matches its stored number, and a union the value of its branch.
  const mayDiffer =
    typeof value === 'string'
      ? /^\d+[-:]\d/.test(value)
      : value === undefined || typeof value === 'object'
  const stored = mayDiffer ? fieldAt(content.storedData, steps) : undefined
  const others = stored === undefined || stored === value ? [] : [stored]
  if (steps.length > 0) return value === undefined ? others : [value, ...others]
  if (value === undefined || value === null) return textsOf(content, content.searchText)
  return [...spellingsOf(content.searchText), value, ...others]
}

function fieldAt(data: unknown, steps: Path['steps']): unknown {
  let value = data
  for (const step of steps) {
    const isContainer = typeof value === 'object' && value !== null && !isLosslessNumber(value)
    if (!isContainer || !Object.prototype.propertyIsEnumerable.call(value, step)) return undefined
    value = (value as Record<string, unknown>)[step]
  }
  return isLosslessNumber(value) ? exactNumber(value.value) : value
}

const isScalar = (value: unknown): boolean => typeof value !== 'object'

function holds(values: readonly unknown[], operator: Operator, literal: Literal): boolean {
  if (operator === '!=') return values.length > 0 && !holds(values, '=', literal)
  return values.some((value) => {
    if (operator === 'contains') {
      if (Array.isArray(value)) return holds(value, '=', literal)
      return typeof value === 'string' && value.includes(String(literal))
    }
    const order = orderOf(value, literal)
    return operator.includes(order === 0 ? '=' : order < 0 ? '<' : '>') && !Number.isNaN(order)
  })
}

/** Returns NaN if the two cannot be compared. Text is compared with a number if it spells one. */
function orderOf(value: unknown, literal: Literal): number {
  if (literal === null || typeof literal === 'boolean') return value === literal ? 0 : Number.NaN
  let own = value
  if (typeof literal === 'string') {
    if (typeof own !== 'string') return Number.NaN
    if (own.length === 36 && UUID.test(own) && own === literal.toLowerCase()) return 0
  } else {
    if (typeof own === 'string' && NUMERIC.test(own)) own = exactNumber(own)
    if (typeof own !== 'number' && typeof own !== 'bigint') return Number.NaN
  }
  const comparable = own as string | number | bigint
  return comparable < literal ? -1 : Number(comparable > literal)
}
