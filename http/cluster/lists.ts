/** Searching, sorting and paging for the routes that return lists. */
import type { PAGING } from '../api/common.ts'
import type { ObjectOf } from '../api/schema.ts'

export type Paging = ObjectOf<typeof PAGING>

export const LIMIT_DEFAULT = 100

/** Returns a predicate for names that contain the searched text. */
export function searchFor({ search = '' }: Paging): (name: string) => boolean {
  const wanted = search.trim().toLowerCase()
  return (name) => name.toLowerCase().includes(wanted)
}

export const compare = <T extends string | number>(a: T, b: T): number =>
  a < b ? -1 : Number(a > b)

/**
 * Sorts by a key and returns one page. Unknown keys come last in both orders. In the order of
 * names, the name that was searched for comes first.
 */
export function pageOf<T>(
  items: readonly T[],
  { search, order, skip = 0, limit = LIMIT_DEFAULT }: Paging,
  nameOf: (item: T) => string,
  keyOf: (item: T) => string | number | null = nameOf,
): { items: T[]; total: number } {
  const sign = order === 'desc' ? -1 : 1
  const rows = items.map((item) => ({ item, key: keyOf(item), name: nameOf(item) }))
  const isSought = ({ key, name }: (typeof rows)[number]) => Number(key === name && name === search)
  rows.sort((a, b) => {
    const byKey =
      a.key === null || b.key === null
        ? Number(a.key === null) - Number(b.key === null)
        : sign * compare(a.key, b.key)
    return isSought(b) - isSought(a) || byKey || compare(a.name, b.name)
  })
  return { items: rows.slice(skip, skip + limit).map(({ item }) => item), total: items.length }
}

/** Returns null if any value is unknown, because a partial sum would look like a real one. */
export function sumOf(values: Iterable<number | null | undefined>): number | null {
  let sum = 0
  for (const value of values) {
    if (value === null || value === undefined) return null
    sum += value
  }
  return sum
}

export const int64Of = (value: number | null | undefined): string | null =>
  value === null || value === undefined ? null : String(value)

export const numberOf = (int64: string | null): number | null =>
  int64 === null ? null : Number(int64)
