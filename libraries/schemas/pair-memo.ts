/** Remembers the result for each pair of types, so that comparing recursive schemas terminates. */
import type { Incompatibility } from './schema.ts'

/** Without a limit, a type that is used many times at each level would multiply its problems. */
export const PROBLEMS_MAX = 20

export class PairMemo<T> {
  readonly #results = new Map<T, Map<T, Incompatibility[]>>()
  /** The pairs that were found or are assumed to be compatible, in the order of their start. */
  readonly #compatible: (readonly [T, T])[] = []

  /** A pair that is reached again while it is being compared is assumed to be compatible. */
  of(reader: T, writer: T, compare: () => Incompatibility[]): Incompatibility[] {
    const results = this.#results.get(reader) ?? new Map<T, Incompatibility[]>()
    const known = results.get(writer)
    if (known !== undefined) return known
    this.#results.set(reader, results.set(writer, []))
    const start = this.#compatible.push([reader, writer]) - 1
    const found = [...new Set(compare())].slice(0, PROBLEMS_MAX)
    if (found.length === 0) return found
    // The assumption was wrong, and so may be the results that were found under it.
    for (const [one, other] of this.#compatible.splice(start)) this.#results.get(one)!.delete(other)
    results.set(writer, found)
    return found
  }
}
