/** A worker pool: runs asynchronous jobs with a limit on how many are in flight. */
import { assert } from './assert.ts'

/**
 * Calls `work` for each item, in order, with at most `limit` calls in flight. Items are taken
 * lazily, so the iterable may change meanwhile.
 *
 * Like `Promise.all`, this rejects on the first failure and cancels nothing: the other workers
 * continue with the remaining items.
 */
export async function forEachConcurrently<T>(
  items: Iterable<T>,
  limit: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  assert(limit >= 1, 'the concurrency limit must be at least 1')
  const iterator = items[Symbol.iterator]()
  const worker = async () => {
    // Not for...of, which would close the shared iterator when one worker fails.
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) {
      await work(next.value)
    }
  }
  await Promise.all(Array.from({ length: limit }, worker))
}
