/**
 * Aggregation over sliding windows (KIP-450). A window of size `d` covers [start, start + d], and
 * there is one for each distinct set of records: a record at time `t` defines the window that ends
 * at `t`, and the window that starts at `t + 1` if that contains another record.
 *
 * A new window starts from the aggregate of a neighbour, so records are not stored. No window
 * starts before the epoch: the records before time `d` share the window that starts at 0.
 */

import type { Edge, Node, Row } from '../../graph/graph.ts'
import { indexPrefix, timeAt, timeText } from '../../state/layout.ts'
import type { Store } from '../../stores/store.ts'
import type { Fold } from '../../stores/store-cache.ts'
import { type OnLate, WindowedState, windowedNode } from './windowed-state.ts'

interface Arrival {
  readonly key: unknown
  readonly keyText: string
  readonly value: unknown
  readonly timestampMs: number
}

/** An aggregate as it was before the current record. `timestampMs` is that of its last record. */
type Aggregate = Row

/** The aggregates of a key's windows around a record, by start time in ascending order. */
type Around = ReadonlyMap<number, Aggregate>

class SlidingWindows extends WindowedState {
  protected aggregate(key: unknown, value: unknown, timestampMs: number, onLate: OnLate): void {
    const { sizeMs } = this.store
    const ownMs = Math.max(0, timestampMs - sizeMs)
    if (ownMs < this.closedMs) onLate(ownMs, ownMs + sizeMs)
    // A late record is still added to the later windows that contain it and are open.
    if (timestampMs < this.closedMs) return
    const record = { key, keyText: this.cells.textOf(key), value, timestampMs }
    const around = this.#around(record, ownMs)
    if (timestampMs < sizeMs) this.#addEarly(record, around)
    else this.#add(record, around, ownMs)
  }

  /** Finds the windows that start in [ownMs, t + 1], and the one before them if it is in reach. */
  #around({ key, keyText, timestampMs }: Arrival, ownMs: number): Around {
    const prefix = indexPrefix(keyText)
    const from = prefix + timeText(ownMs)
    const found = this.index.keys.between(from, prefix + timeText(timestampMs + 2))
    const earlier = this.index.keys.before(from)
    if (earlier !== undefined && earlier >= prefix + timeText(ownMs - this.store.sizeMs)) {
      found.unshift(earlier)
    }
    const around = new Map<number, Aggregate>()
    for (const indexKey of found) {
      const cell = this.cells.at(indexKey.slice(prefix.length) + keyText, key, false)
      if (cell.value === undefined) continue
      const { value, timestampMs } = cell
      around.set(timeAt(indexKey, prefix.length), { value, timestampMs })
    }
    return around
  }

  /** Updates and creates windows in the same order as Kafka Streams. */
  #add(record: Arrival, around: Around, ownMs: number): void {
    const { timestampMs } = record
    const containing = [...around].filter(([startMs]) => startMs >= ownMs && startMs <= timestampMs)
    for (const [startMs, sum] of containing.toReversed()) this.#addTo(startMs, sum, record)
    const own = around.get(ownMs)
    // An earlier record with the same timestamp has already created the windows.
    if (own !== undefined && own.timestampMs >= timestampMs) return
    const [first] = around
    const earlier = first !== undefined && first[0] < ownMs ? first[1] : undefined
    const previousMs = (earlier ?? own)?.timestampMs ?? Number.NEGATIVE_INFINITY
    if (previousMs + 1 >= ownMs && !around.has(previousMs + 1)) {
      this.#addTo(previousMs + 1, undefined, record)
    }
    if (own === undefined) {
      const sum = previousMs >= ownMs ? { value: earlier!.value, timestampMs } : undefined
      this.#addTo(ownMs, sum, record)
    }
    const [lastMs, last] = containing.at(-1) ?? []
    if (lastMs !== ownMs) this.#startAfter(record, around, last)
  }

  #addEarly(record: Arrival, around: Around): void {
    const first = around.get(0)
    let last = first
    for (const [startMs, sum] of around) {
      if (startMs === 0 || startMs > record.timestampMs) continue
      this.#addTo(startMs, sum, record)
      last = sum
    }
    this.#startAfter(record, around, last)
    const previousMs = first?.timestampMs ?? record.timestampMs
    if (previousMs < record.timestampMs && !around.has(previousMs + 1)) {
      this.#addTo(previousMs + 1, undefined, record)
    }
    this.#addTo(0, first, record)
  }

  /** Creates the window that starts just after a record, if `last` holds any later records. */
  #startAfter(record: Arrival, around: Around, last: Aggregate | undefined): void {
    const startMs = record.timestampMs + 1
    if (last === undefined || last.timestampMs < startMs || around.has(startMs)) return
    this.#put(startMs, record, last.value, last.timestampMs)
  }

  #addTo(startMs: number, sum: Aggregate | undefined, record: Arrival): void {
    if (startMs < this.closedMs) return
    const { fold } = this
    const value = fold.add(sum === undefined ? fold.init() : sum.value, record.value, record.key)
    const latestMs = Math.max(record.timestampMs, sum?.timestampMs ?? 0)
    this.#put(startMs, record, value ?? undefined, latestMs)
  }

  #put(startMs: number, { key, keyText }: Arrival, value: unknown, timestampMs: number): void {
    const start = timeText(startMs)
    const cell = this.cells.at(start + keyText, key, true)
    if (value === undefined) {
      this.index.delete(indexPrefix(keyText) + start)
    } else if (cell.value === undefined) {
      this.index.add(indexPrefix(keyText) + start)
      this.clock.watch(cell.storeKey)
    }
    this.cells.set(cell, value, timestampMs)
    const endMs = startMs + this.store.sizeMs
    this.updates.immediate?.({ key, startMs, endMs }, value ?? null, timestampMs)
  }
}

export function aggregateSlidingWindows(input: Edge, store: Store, fold: Fold): Node {
  return windowedNode('sliding', input, store, (task, out) => {
    return new SlidingWindows(task, store, fold, out)
  })
}
