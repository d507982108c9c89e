/**
 * Records which dead letters of one partition have been replayed, as a committed offset that the
 * command line and the HTTP API share. All letters below the offset are replayed. The metadata of
 * the commit lists the later ones that were replayed singly, as in `7,10-12`. An entry `KEY:20`,
 * with a key ID in base 36, says that all letters with that key below offset 20 are replayed.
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

  private constructor(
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
    return new ReplayProgress(Math.max(0, commit?.committedOffset ?? 0), ranges, keys)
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
    return new ReplayProgress(this.offset, [...this.#ranges, [offset, offset]], this.#keys)
  }

  withKeyBelow(key: Uint8Array, offset: number): ReplayProgress {
    const keyId = keyIdOf(key)
    const below = Math.max(offset, this.#keys.get(keyId) ?? 0)
    return new ReplayProgress(this.offset, this.#ranges, [...this.#keys, [keyId, below]])
  }

  /** `except` lists lower offsets that are not replayed, in ascending order. */
  withAllBelow(offset: number, except: readonly number[] = []): ReplayProgress {
    const between = [...except, offset].map(
      (end, at): Range => [(except[at - 1] ?? -1) + 1, end - 1],
    )
    const added = between.filter(([first, last]) => first <= last)
    return new ReplayProgress(this.offset, [...this.#ranges, ...added], this.#keys)
  }

  union(other: ReplayProgress): ReplayProgress {
    const keys = new Map(this.#keys)
    for (const [keyId, below] of other.#keys) keys.set(keyId, Math.max(below, keys.get(keyId) ?? 0))
    const offset = Math.max(this.offset, other.offset)
    return new ReplayProgress(offset, [...this.#ranges, ...other.#ranges], keys)
  }

  /** Returns the fields of a partition in an OffsetCommit request. */
  toCommit(): { committedOffset: number; committedMetadata: string } {
    const texts = this.#ranges.map(([from, to]) => (from === to ? `${from}` : `${from}-${to}`))
    for (const [keyId, below] of this.#keys) texts.push(`${keyId.toString(36)}:${below}`)
    return { committedOffset: this.offset, committedMetadata: texts.join(',') }
  }
}
