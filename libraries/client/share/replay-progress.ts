/**
 * Records which dead letters of one partition have been replayed, as a committed offset that the
 * command line and the HTTP API share. All letters below the offset are replayed. The metadata of
 * the commit lists the later ones that were replayed singly, as in `7,10-12`.
 */

type Range = readonly [first: number, last: number]

export class ReplayProgress {
  readonly offset: number
  /** In ascending order, and neither adjacent to each other nor to `offset`. */
  readonly #ranges: readonly Range[]

  private constructor(offset: number, ranges: readonly Range[]) {
    const merged: [first: number, last: number][] = [[-1, offset - 1]]
    for (const [first, last] of [...ranges].sort((a, b) => a[0] - b[0])) {
      const previous = merged.at(-1)!
      if (first > previous[1] + 1) merged.push([first, last])
      else previous[1] = Math.max(previous[1], last)
    }
    this.offset = merged[0]![1] + 1
    this.#ranges = merged.slice(1)
  }

  /** Parses a committed offset, which is -1 or undefined if nothing has been replayed. */
  static of(commit?: { committedOffset: number; metadata: string | null }): ReplayProgress {
    const ranges = (commit?.metadata ?? '').split(',').flatMap((text): Range[] => {
      const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? []
      return first === undefined ? [] : [[Number(first), Number(last)]]
    })
    return new ReplayProgress(Math.max(0, commit?.committedOffset ?? 0), ranges)
  }

  has(offset: number): boolean {
    return offset < this.offset || this.#ranges.some(([from, to]) => from <= offset && offset <= to)
  }

  /** Counts the offsets in [fromOffset, toOffset) that are not replayed. */
  countOthers(fromOffset: number, toOffset: number): number {
    const overlap = ([first, last]: Range) =>
      Math.max(0, Math.min(last + 1, toOffset) - Math.max(first, fromOffset))
    const ranges: Range[] = [[0, this.offset - 1], ...this.#ranges]
    return ranges.reduce((count, range) => count - overlap(range), toOffset - fromOffset)
  }

  with(offset: number): ReplayProgress {
    return new ReplayProgress(this.offset, [...this.#ranges, [offset, offset]])
  }

  /** `except` lists lower offsets that are not replayed, in ascending order. */
  withAllBelow(offset: number, except: readonly number[] = []): ReplayProgress {
    const between = [...except, offset].map(
      (end, at): Range => [(except[at - 1] ?? -1) + 1, end - 1],
    )
    const added = between.filter(([first, last]) => first <= last)
    return new ReplayProgress(this.offset, [...this.#ranges, ...added])
  }

  /** Returns the fields of a partition in an OffsetCommit request. */
  toCommit(): { committedOffset: number; committedMetadata: string } {
    const texts = this.#ranges.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`))
    return { committedOffset: this.offset, committedMetadata: texts.join(',') }
  }
}
