/** Compares the values of a record with the literal of a filter, each by its type. */
import { compareNumber, LosslessNumber } from 'lossless-json'
import { durationNanos, timeCount } from '../../libraries/schemas/times.ts'
import { Typed, written } from '../../libraries/schemas/typed.ts'
import type { Literal, Operator } from './filter-syntax.ts'

export const NUMERIC = /^-?\d+(\.\d+)?([eE][+-]?\d+)?$/
export const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const ZONED_TIME = /^\d{4}-\d\d-\d\dT.*(Z|[+-]\d\d:?\d\d)$/
const UNORDERED = Number.NaN

type Numeric = number | bigint | LosslessNumber

const isNumeric = (value: unknown): value is Numeric =>
  typeof value === 'number' || typeof value === 'bigint' || value instanceof LosslessNumber

const numberIn = (text: string): Numeric | undefined =>
  NUMERIC.test(text) ? new LosslessNumber(text.replace(/^(-?)0+(?=\d)/, '$1')) : undefined

const sign = <T>(a: T, b: T): number => (a < b ? -1 : a > b ? 1 : a === b ? 0 : UNORDERED)

function orderOfNumbers(a: Numeric, b: Numeric): number {
  const [x, y] = [Number(String(a)), Number(String(b))]
  // Only numbers that round to the same double need their digits compared.
  if (x !== y || !Number.isFinite(x) || x === 0) return sign(x, y)
  return compareNumber(String(a), String(b))
}

/** `hasTypes` says that a schema has made the numbers numbers, so that `"17"` can only mean 17. */
export function comparisonWith(operator: Operator, literal: Literal) {
  const text = typeof literal === 'string' ? literal : undefined
  const number = isNumeric(literal) ? literal : text === undefined ? undefined : numberIn(text)
  const times =
    text === undefined
      ? undefined
      : {
          instant: timeCount(text, 9),
          'time of day': timeCount(`1970-01-01T${text}Z`, 9),
          duration: durationNanos(text),
        }
  const instant = ZONED_TIME.test(text ?? '') ? times?.instant : undefined

  function orderOfTyped(value: Typed, hasTypes: boolean): number {
    const { order } = value
    if (order?.kind === 'number' && number !== undefined) return orderOfNumbers(order.value, number)
    if (order !== undefined && order.kind !== 'number') {
      const nanos = times?.[order.kind]
      if (nanos !== undefined) return sign(order.nanos, nanos)
    }
    return orderOf(written(value, text === undefined ? 'stored' : 'json'), hasTypes)
  }

  /** Returns NaN if the two cannot be compared. Text is compared with a number if it spells one. */
  function orderOf(value: unknown, hasTypes: boolean): number {
    if (value instanceof Typed) {
      const inner = value.order === undefined ? [value.json, value.stored] : []
      const orders = inner.map((one) => orderOf(one, hasTypes))
      return orders.find((one) => !Number.isNaN(one)) ?? orderOfTyped(value, hasTypes)
    }
    if (literal === null || typeof literal === 'boolean') return value === literal ? 0 : UNORDERED
    if (typeof value === 'string' && text !== undefined) {
      if (
        value.length === 36 &&
        UUID.test(value.toLowerCase()) &&
        value.toLowerCase() === text.toLowerCase()
      )
        return 0
      const own = instant !== undefined && ZONED_TIME.test(value) ? timeCount(value, 9) : undefined
      return own === undefined ? sign(value, text) : sign(own, instant)
    }
    const own = typeof value === 'string' ? numberIn(value) : value
    const isComparable = isNumeric(own) && number !== undefined && (text === undefined || hasTypes)
    if (!isComparable) return UNORDERED
    return typeof own === 'number' && typeof number === 'number'
      ? sign(own, number)
      : orderOfNumbers(own, number)
  }

  function contains(found: unknown, hasTypes: boolean): boolean {
    const value = written(found, 'json')
    if (Array.isArray(value)) return value.some((one) => orderOf(one, hasTypes) === 0)
    return typeof value === 'string' && value.includes(String(literal))
  }

  return (values: readonly unknown[], hasTypes: boolean): boolean => {
    if (operator === 'contains') return values.some((value) => contains(value, hasTypes))
    const orders = values.map((value) => orderOf(value, hasTypes))
    if (operator === '!=') return orders.length > 0 && !orders.includes(0)
    return orders.some((order) => !Number.isNaN(order) && operator.includes('<=>'[order + 1]!))
  }
}
