/** Interprets a parsed filter. No part of a filter is ever compiled to JavaScript. */
import { LosslessNumber } from 'lossless-json'
import { JsonProjection } from '../../base/json-projection.ts'
import { searchPatternOf } from '../../base/pattern.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'
import { printJson } from '../../libraries/schemas/json-text.ts'
import { type Notation, Typed, written } from '../../libraries/schemas/typed.ts'
import type { Excerpt } from '../api/records.ts'
import { comparisonWith, NUMERIC, UUID } from './comparison.ts'
import { Content, unescaped } from './content.ts'
import { type Filter, FilterError, type Literal, type Path } from './filter-syntax.ts'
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
        for (const text of values.flatMap(notationsOf).filter(isScalar).map(String)) {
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
      const holds = comparisonWith(operator, literal)
      return onField(path, literal, (found, content) => {
        const hasTypes = content?.hasTypes === true
        const integer = mayBeBinary ? content?.integer : undefined
        const values = integer === undefined ? found : [integer, ...found]
        if (!holds(values, hasTypes)) return undefined
        const matching = () => values.find((value) => holds([value], hasTypes))
        return () => spanOf(operator === '!=' ? values.at(-1) : matching(), part)
      })
    }
  }
}

/** Returns a reader of the members that a filter uses, unless it compares the whole data. */
export function projectionOf(filter: Filter, root: Path['root']): JsonProjection | undefined {
  const names = pathsOf(filter).flatMap((path) => (path.root === root ? [path.steps[0]] : []))
  return names.includes(undefined) ? undefined : new JsonProjection((name) => names.includes(name))
}

function pathsOf(filter: Filter): Path[] {
  if ('terms' in filter) return filter.terms.flatMap(pathsOf)
  if ('term' in filter) return pathsOf(filter.term)
  return 'path' in filter ? [filter.path] : []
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

const notationsOf = (value: unknown): unknown[] =>
  value instanceof Typed
    ? [written(value, 'json'), written(value, 'stored')].filter((one) => one !== undefined)
    : [value]

function spanOf(found: unknown, part?: string): Span {
  const [value] = notationsOf(found)
  const text = typeof value === 'string' ? value : printJson(value)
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
    // A content that is ruled out is treated like a null.
    const value = candidate.value && !search.rulesOut(candidate.value) ? candidate.value : null
    const inValue = value && search.inContent(value)
    if (inValue) return matchAt('value', () => inValue)
    const key = candidate.key && !search.rulesOut(candidate.key) ? candidate.key : null
    const inKey = key && search.inContent(key)
    if (inKey) return matchAt('key', () => inKey)
    let reason = whyUnsure(value, 'value', text) ?? whyUnsure(key, 'key', text)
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
  if (steps.length > 0 && !content.isStructured) {
    const value = fieldAt(content.data, steps, content.notation)
    return value === undefined ? [] : [value]
  }
  // A field matches in either notation, such as a union with or without the name of its branch.
  const notations = [content.notation, content.notation === 'json' ? 'stored' : 'json'] as const
  const found = new Set(notations.map((one) => fieldAt(content.data, steps, one)))
  const values = [...found].filter((one) => one !== undefined)
  if (steps.length > 0) return values
  if ((values[0] ?? null) === null) return textsOf(content, content.searchText)
  return [...spellingsOf(content.searchText), ...values]
}

/** A value that has an order keeps it, along with both of its notations. */
function fieldAt(data: unknown, steps: Path['steps'], notation: Notation): unknown {
  let value = data
  for (const step of steps) {
    const container = written(value, notation)
    if (container === null || isScalar(container)) return undefined
    if (!Object.prototype.propertyIsEnumerable.call(container, step)) return undefined
    value = (container as Record<string, unknown>)[step]
  }
  while (value instanceof Typed && value.order === undefined) value = value[notation]
  return value
}

const isScalar = (value: unknown): boolean =>
  typeof value !== 'object' || value instanceof LosslessNumber
