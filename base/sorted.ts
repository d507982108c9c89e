/** Binary search in an array that is sorted by a numeric key. */

/** The number of items whose key is at most `key`. */
export function countUpTo<T>(items: readonly T[], key: number, keyOf: (item: T) => number): number {
  let low = 0
  for (let high = items.length; low < high; ) {
    const middle = (low + high) >>> 1
    if (keyOf(items[middle]!) <= key) low = middle + 1
    else high = middle
  }
  return low
}
