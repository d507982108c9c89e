/**
 * Spreads a search over several turns of the event loop. It counts work instead of time, because
 * most items cost less than reading the clock.
 */

import type { Clock } from '../../base/clock.ts'
import { nextTurn } from '../../base/slices.ts'

/** A few milliseconds of work. One unit is one step of a pattern on one character. */
const WORK_PER_TURN = 50_000
/** The work for an item apart from its text, such as an ACL check. */
const ITEM_WORK = 25

/** Yields the items of each state without copying them. A state may change in between. */
export function* itemsOf<T>(states: readonly ({ all(): Iterable<T> } | undefined)[]): Generator<T> {
  for (const state of states) yield* state?.all() ?? []
}

/** Calls `visit` for each item. It returns its work, which is at least the length of the ID. */
export async function visitInSlices<T>(
  clock: Clock,
  items: Iterable<T>,
  visit: (item: T) => number,
): Promise<void> {
  let work = 0
  for (const item of items) {
    if (work >= WORK_PER_TURN) {
      await nextTurn(clock)
      work = 0
    }
    work += ITEM_WORK + visit(item)
  }
}
