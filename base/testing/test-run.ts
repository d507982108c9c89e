/** The options of `npm test` that tests read. The runner passes them in the environment. */
import assert from 'node:assert/strict'

/** The seed of generated cases. It changes only with `--seed`, so a commit has one verdict. */
export const SEED: number = Number(process.env['SEED'] ?? 1)

/**
 * Returns the seeds of a test that runs `count` generated cases. `--seed` replaces `first` and
 * `--seeds` replaces `count`, so `--seed N --seeds 1` repeats the case with the seed N.
 */
export function seeds(count: number, first = 0): number[] {
  const { SEED: from = first, SEEDS: length = count } = process.env
  return Array.from({ length: Number(length) }, (_, index) => Number(from) + index)
}

/** Asserts that the fixed seeds reach a case. Other seeds may miss it by chance. */
export function assertCovered(isCovered: boolean, message: string): void {
  const { SEED: first, SEEDS: count } = process.env
  if (first === undefined && count === undefined) assert.ok(isCovered, message)
}

/** Selects the size of a test: `short` for `npm test`, and `long` for `npm test -- --long`. */
export function shortOrLong<T>(short: T, long: T): T {
  return process.env['LONG_TESTS'] === 'true' ? long : short
}

/** Returns all variants of a costly test for `--long`, and otherwise only the last one. */
export function variants<const T>(all: readonly T[]): readonly T[] {
  return shortOrLong(all.slice(-1), all)
}
