/** Interprets a parsed filter. No part of a filter is ever compiled to JavaScript. */
import { isLosslessNumber } from 'lossless-json'
import { searchPatternOf } from '../../base/pattern.ts'
import type { LogRecord } from '../../wire/batch/records.ts'
import { type Content, unescaped } from './content.ts'
import {
  exactNumber,
  type Filter,
  FilterError,
  type Literal,
  type Operator,
  type Path,
} from './filter-syntax.ts'

/** A record whose key and value are decoded only if the filter needs them. */
export interface Candidate {
  readonly partition: number
  readonly record: LogRecord
  readonly key: Content | null
  readonly value: Content | null
}

export type Predicate = (candidate: Candidate) => boolean

const NUMERIC = /^-?\d+(\.\d+)?([eE][+-]?\d+)?$/

/** Throws FilterError for an invalid regular expression. */
export async function predicateOf(filter: Filter): Promise<Predicate> {
  switch (filter.kind) {
    case 'text':
      return containsText(filter.text.toLowerCase())
    case 'and':
    case 'or': {
      const terms = await Promise.all(filter.terms.map(predicateOf))
      return filter.kind === 'and'
        ? (candidate) => terms.every((term) => term(candidate))
        : (candidate) => terms.some((term) => term(candidate))
    }
    case 'not': {
      const term = await predicateOf(filter.term)
      return (candidate) => !term(candidate)
    }
    case 'exists':
      return (candidate) => {
        const { root, steps } = filter.path
        const isNull = (root === 'key' || root === 'value') && candidate[root] === null
        return !(isNull && steps.length === 0) && valuesAt(filter.path, candidate).length > 0
      }
    case 'regex': {
      const occursIn = await searchPatternOf(filter.source)
      if (occursIn === undefined) {
        throw new FilterError('the regular expression is not valid RE2 syntax', filter.column)
      }
      return (candidate) =>
        valuesAt(filter.path, candidate).some((value) => isScalar(value) && occursIn(String(value)))
    }
    case 'compare':
      return (candidate) => holds(valuesAt(filter.path, candidate), filter.operator, filter.literal)
  }
}

function spellingsOf(text: string): string[] {
  const plain = unescaped(text)
  return plain === text ? [text] : [text, plain]
}

function containsText(wanted: string): Predicate {
  const isIn = (text = '') => spellingsOf(text).some((one) => one.toLowerCase().includes(wanted))
  return ({ key, value, record }) =>
    isIn(value?.searchText) ||
    isIn(key?.searchText) ||
    record.headers.some((header) => isIn(header.key) || isIn(header.value?.toString()))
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
    return headers.map(({ value }) => value?.toString() ?? null)
  }
  const content = candidate[root]
  if (content === null) return steps.length === 0 ? [null] : []
  let value = content.data
  for (const step of steps) {
    const isContainer = typeof value === 'object' && value !== null && !isLosslessNumber(value)
    if (!isContainer || !Object.prototype.propertyIsEnumerable.call(value, step)) return []
    value = (value as Record<string, unknown>)[step]
  }
  if (isLosslessNumber(value)) value = exactNumber(value.value)
  if (steps.length > 0) return [value]
  if (value === undefined || value === null) return [content.searchText]
  return [...spellingsOf(content.searchText), value]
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
  } else {
    if (typeof own === 'string' && NUMERIC.test(own)) own = exactNumber(own)
    if (typeof own !== 'number' && typeof own !== 'bigint') return Number.NaN
  }
  const comparable = own as string | number | bigint
  return comparable < literal ? -1 : Number(comparable > literal)
}
