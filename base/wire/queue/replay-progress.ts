/**
 * Records which dead letters of one partition have been replayed, as a committed offset that the
 * command line and the HTTP API share. All letters below the offset are replayed. The metadata of
 * the commit lists the later ones that were replayed singly, as in `7,10-12`. An entry `KEY:20`,
 * with a key ID in base 36, says that all letters with that key below offset 20 are replayed.
 * An entry `#2` is the generation, which each truncation of the marked letters increments.
 */
import { keyIdOf } from './key-id.ts'

/**
 * An OffsetCommit with this retention time, of 101 years, asks the coordinator to add its progress
 * to the stored one, so that overlapping replays lose no marks. Kafka replaces the stored one.
 */
export const MERGING_RETENTION_MS = 101 * 365 * 86_400_000

type Range = readonly [first: number, last: number]

export class ReplayProgress {
  readonly offset: number
  /** In ascending order, and neither adjacent to each other nor to `offset`. */
  readonly #ranges: readonly Range[]
  /** By key ID. Each offset is above `offset`. */
  readonly #keys: ReadonlyMap<number, number>
  readonly #generation: number

  private constructor(
    generation: number,
    offset: number,
    ranges: readonly Range[],
    keys: Iterable<readonly [number, number]>,
  ) {
    const merged: [first: number, last: number][] = [[-1, offset - 1]]
    for (const [first, last] of [...ranges].sort((a, b) => a[0] - b[0])) {
      const previous = merged.at(-1)!
      if (first > previous[1] + 1) merged.push([first, last])
      else previous[1] = Math.max(previous[1], last)
    }
    this.#generation = generation
    this.offset = merged[0]![1] + 1
    this.#ranges = merged.slice(1)
    this.#keys = new Map([...keys].filter(([, below]) => below > this.offset))
  }

  /** Parses a committed offset, which is -1 or undefined if nothing has been replayed. */
  static of(commit?: { committedOffset: number; metadata: string | null }): ReplayProgress {
    const texts = (commit?.metadata ?? '').split(',')
    const ranges = texts.flatMap((text): Range[] => {
      const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? []
      return first === undefined ? [] : [[Number(first), Number(last)]]
    })
    const keys = texts.flatMap((text): [number, number][] => {
      const [, keyId, below] = /^([\da-z]+):(\d+)$/.exec(text) ?? []
      return keyId === undefined ? [] : [[Number.parseInt(keyId, 36), Number(below)]]
    })
    const generation = Number(texts.find((text) => /^#\d+$/.test(text))?.slice(1) ?? 0)
    return new ReplayProgress(generation, Math.max(0, commit?.committedOffset ?? 0), ranges, keys)
  }

  /** No letter from this offset on is marked. */
  get endOffset(): number {
    return Math.max(this.offset, (this.#ranges.at(-1)?.[1] ?? -1) + 1, ...this.#keys.values())
  }

  /** Marks past the end of the log belong to truncated letters, so the progress starts again. */
  within(logEndOffset: number): ReplayProgress {
    if (this.endOffset <= logEndOffset) return this
    return new ReplayProgress(this.#generation + 1, 0, [], [])
  }

  /** True if letters have been replayed by key, which `countOthers` does not know about. */
  get hasKeys(): boolean {
    return this.#keys.size > 0
  }

  has(offset: number, key: Uint8Array | null): boolean {
    if (this.hasKeys && offset < (this.#keys.get(keyIdOf(key)) ?? 0)) return true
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
    return this.#adding([[offset, offset]], [])
  }

  withKeyBelow(key: Uint8Array, offset: number): ReplayProgress {
    return this.#adding([], [[keyIdOf(key), offset]])
  }

  /** `except` lists lower offsets that are not replayed, in ascending order. */
  withAllBelow(offset: number, except: readonly number[] = []): ReplayProgress {
    const between = [...except, offset].map(
      (end, at): Range => [(except[at - 1] ?? -1) + 1, end - 1],
    )
    const added = between.filter(([first, last]) => first <= last)
    return this.#adding(added, [])
  }

  /** The marks of an earlier generation are left out. */
  union(other: ReplayProgress): ReplayProgress {
    if (this.#generation !== other.#generation)
      return this.#generation > other.#generation ? this : other
    return this.#adding([[0, other.offset - 1], ...other.#ranges], other.#keys)
  }

  #adding(ranges: readonly Range[], added: Iterable<readonly [number, number]>): ReplayProgress {
    const keys = new Map(this.#keys)
    for (const [keyId, below] of added) keys.set(keyId, Math.max(below, keys.get(keyId) ?? 0))
    return new ReplayProgress(this.#generation, this.offset, [...this.#ranges, ...ranges], keys)
  }

  /** Returns the fields of a partition in an OffsetCommit request. */
  toCommit(): { committedOffset: number; committedMetadata: string } {
    const texts = this.#ranges.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`))
    for (const [keyId, below] of this.#keys) texts.push(`${keyId.toString(36)}:${below}`)
    if (this.#generation > 0) texts.push(`#${this.#generation}`)
    return { committedOffset: this.offset, committedMetadata: texts.join(',') }
  }
}
