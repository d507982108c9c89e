/**
 * Detects that a release has changed a function whose results for a table's rows are part of other
 * state. Source code says little about that, so the results themselves are compared. Each commit
 * notes checksums of the table's first rows and of their results, and the next owner computes both
 * again. If only the rows are the same, the function has changed.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { SampleNote } from '../partition.ts'
import type { StoredValue } from '../state/committed-store.ts'
import { notReadyIn, type SchemaWaiter } from './schema-codecs.ts'
import type { Store } from './store.ts'
import { type Change, decoded } from './store-cache.ts'

export const ROWS_MAX = 1000

/** A function whose results for the rows of a table are part of an operator's state. */
export interface Probe {
  /** The name under which the sample is noted. */
  readonly name: string
  /** The name of the operator, if it differs because this is its second probe. */
  readonly operator?: string
  /** Whether the result is a key, under which the row must be found again to retract it. */
  readonly isKey: boolean
  /** Returns the result as text, or undefined if the row has none. */
  resultOf(value: unknown, key: unknown): string | undefined
}

type Entry = readonly [storeKey: string, kept: StoredValue]

/** A sample of other rows tells nothing about the function. */
export type Verdict = 'same' | 'other results' | 'other rows'

interface Checksums {
  readonly row: number
  readonly result: number
}

/** Matches no row, so that a sample with such an entry is not compared with a complete one. */
const UNKNOWN: Checksums = { row: 0, result: 0 }

export class RowSample {
  readonly probe: Probe
  readonly table: Store
  /** Invariant: has exactly the rows of the table whose store keys are before `#end`. */
  readonly #rows = new Map<string, Checksums>()
  /** U+0100 sorts after every byte. */
  #end = '\u0100'
  #note: SampleNote | undefined

  private constructor(table: Store, probe: Probe) {
    this.table = table
    this.probe = probe
  }

  /** Samples the entries of a table, which must be in the order of their keys. */
  static async load(
    table: Store,
    probe: Probe,
    entries: Iterable<Entry> | AsyncIterable<Entry>,
    waiter: SchemaWaiter,
  ): Promise<RowSample> {
    const sample = new RowSample(table, probe)
    for await (const [storeKey, { value }] of entries) {
      if (sample.#rows.size === ROWS_MAX) {
        sample.#end = storeKey
        break
      }
      // A row that an earlier release has written can have a schema that is not loaded yet.
      const checksumsOf = () => sample.#checksumsOf(storeKey, value, true)
      sample.#rows.set(storeKey, await waiter.run(checksumsOf))
    }
    return sample
  }

  get note(): SampleNote {
    this.#note ??= noteOf([...this.#rows.values()])
    return this.#note
  }

  /** Call this before any `update`, while the rows are in the order of their keys. */
  compare([count, rows, results]: SampleNote): Verdict {
    const [, ownRows, ownResults] = noteOf([...this.#rows.values()].slice(0, count))
    if (ownRows !== rows) return 'other rows'
    return ownResults === results ? 'same' : 'other results'
  }

  update(changes: readonly Change[]): void {
    const sampled = changes.filter(({ storeKey }) => storeKey < this.#end)
    if (sampled.length === 0) return
    this.#note = undefined
    for (const { storeKey, kept } of sampled) {
      if (kept === null) this.#rows.delete(storeKey)
      else this.#rows.set(storeKey, UNKNOWN)
    }
    if (this.#rows.size > ROWS_MAX) {
      const surplus = [...this.#rows.keys()].sort().slice(ROWS_MAX)
      this.#end = surplus[0]!
      for (const storeKey of surplus) this.#rows.delete(storeKey)
    }
    for (const { storeKey, kept } of sampled) {
      if (kept === null || storeKey >= this.#end) continue
      this.#rows.set(storeKey, this.#checksumsOf(storeKey, kept.value, false))
    }
  }

  /** Starts from the stored text, because that is all that the next owner has. */
  #checksumsOf(storeKey: string, text: string, canWait: boolean): Checksums {
    const checksumOf = (rest: string) => crc32c(bytesOf(`${storeKey} ${rest}`))
    let isDecoded = false
    try {
      const [value, key] = [decoded(this.table, text), this.table.key.decode(bytesOf(storeKey))]
      isDecoded = true
      const result = this.probe.resultOf(value, key)
      return { row: checksumOf(text), result: result === undefined ? 0 : checksumOf(result) }
    } catch (error) {
      const isReady = notReadyIn(error) === undefined
      if (!isReady && canWait) throw error
      // A row for which the function fails counts as absent, like one without a result.
      return isDecoded && isReady ? { row: checksumOf(text), result: 0 } : UNKNOWN
    }
  }
}

function noteOf(all: readonly Checksums[]): SampleNote {
  const sumOf = (field: keyof Checksums) => all.reduce((sum, one) => (sum + one[field]) >>> 0, 0)
  return [all.length, sumOf('row'), sumOf('result')]
}
