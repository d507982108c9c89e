/** Replaces the numbers in state that releases up to 0.7.0 have rounded. See rounded-state.ts. */
import type { Fold } from '../stores/store-cache.ts'

/** The lowest and the highest such number. Later timestamps are outside, and change nothing. */
type Range = readonly number[] | undefined

const isContainer = (value: unknown): value is object =>
  Array.isArray(value) || (value as object | null | undefined)?.constructor === Object

/** Returns the state with the exact integers of a record in place of their rounded numbers. */
export function unrounded(range: Range, state: unknown, record: unknown): unknown {
  if (range === undefined) return state
  const exact = new Map<unknown, bigint>()
  const seen = new Set<object>()
  const collect = (value: unknown): void => {
    if (typeof value === 'bigint') {
      const number = Number(value)
      if (number >= range[0]! && number <= range[1]! && !Number.isSafeInteger(number))
        exact.set(number, value)
    } else if (isContainer(value) && !seen.has(value)) {
      seen.add(value)
      Object.values(value).forEach(collect)
    }
  }
  const replaced = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(replaced)
    if (!isContainer(value)) return exact.get(value) ?? value
    return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, replaced(one)]))
  }
  collect(record)
  return exact.size === 0 ? state : replaced(state)
}

export function unroundingFold<F extends Fold>(range: Range, fold: F): F {
  if (range === undefined) return fold
  const add: Fold['add'] = (sum, value, key) => fold.add(unrounded(range, sum, value), value, key)
  return { ...fold, add }
}
