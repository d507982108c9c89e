/** Binary search in sorted sequences. */

/** The number of indexes below `length` for which `isBefore` holds. They must come first. */
export function countWhile(length: number, isBefore: (index: number) => boolean): number {
  let low = 0
  for (let high = length; low < high;) {
    const middle = (low + high) >>> 1
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** The number of items whose key is at most `key`. */
export function countUpTo<T>(items: readonly T[], key: number, keyOf: (item: T) => number): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (keyOf(items[middle]!) <= key) low = middle + 1
    else high = middle
  }
  return low
}
