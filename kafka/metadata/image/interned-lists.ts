/**
 * Interns the lists of node IDs and directory IDs in the image. Each partition has seven of them,
 * and a cluster has few different ones.
 */

const LISTS_MAX = 4096
const EMPTY: readonly never[] = []
const lists = new Map<string, readonly (number | string)[]>()

/** Returns an equal list, which other partitions may share. */
export function interned<T extends number | string>(list: readonly T[]): readonly T[] {
  if (list.length === 0) return EMPTY
  const key = JSON.stringify(list)
  const known = lists.get(key)
  if (known !== undefined) return known as readonly T[]
  if (lists.size >= LISTS_MAX) lists.clear()
  const copy = list.slice()
  lists.set(key, copy)
  return copy
}
