/**
 * Session window aggregation. A session groups the records of a key until an inactivity gap, and a
 * record that falls between two sessions can merge them.
 */

import type { Edge, Node } from '../../graph/graph.ts'
import { CLOCK_KEY, indexPrefix, TIME_BYTES, timeAt, timeText } from '../../state/layout.ts'
import type { Store } from '../../stores/store.ts'
import type { CacheEntry, Fold } from '../../stores/store-cache.ts'
import { type OnLate, WindowedState, windowedNode } from './windowed-state.ts'

export interface SessionFold extends Fold {
  readonly merge: (a: unknown, b: unknown, key: unknown) => unknown
}

interface Session {
  readonly startMs: number
  readonly endMs: number
  readonly indexKey: string
  readonly cell: CacheEntry
}

class Sessions extends WindowedState<SessionFold> {
  protected aggregate(key: unknown, value: unknown, timestampMs: number, onLate: OnLate): void {
    const { fold, cells, clock, updates } = this
    const keyText = cells.textOf(key)
    const near = this.#near(key, keyText, timestampMs)
    const startMs = Math.min(timestampMs, near[0]?.startMs ?? timestampMs)
    const endMs = Math.max(timestampMs, near.at(-1)?.endMs ?? timestampMs)
    if (endMs < this.closedMs) {
      onLate(timestampMs, timestampMs)
      return
    }
    let sum = fold.init()
    for (const { cell } of near) {
      sum = sum === undefined ? cell.value : fold.merge(sum, cell.value, key)
    }
    sum = fold.add(sum, value, key) ?? undefined
    for (const one of near) {
      this.index.delete(one.indexKey)
      clock.unwatch(one.cell.storeKey)
      cells.set(one.cell, undefined, one.endMs)
      // Like Kafka Streams, emit tombstones even for unchanged bounds, unless the length is zero.
      if (startMs === endMs) continue
      updates.immediate?.({ key, startMs: one.startMs, endMs: one.endMs }, null, one.endMs)
    }
    if (sum !== undefined) {
      const window = timeText(endMs) + timeText(startMs)
      const cell = cells.at(window + keyText, key, true)
      cells.set(cell, sum, endMs)
      this.index.add(indexPrefix(keyText) + window)
      clock.watch(cell.storeKey)
    }
    updates.immediate?.({ key, startMs, endMs }, sum ?? null, endMs)
  }

  /** Returns the sessions of a key within the gap of a timestamp, in time order. */
  #near(key: unknown, keyText: string, timestampMs: number): Session[] {
    const prefix = indexPrefix(keyText)
    const near: Session[] = []
    const gapMs = this.store.reachMs / 2
    // A closed session has its final result, so a record near it begins another one.
    // Mutation test: streams-reopen-session
    const firstMs = this.closedMs
    for (let fromMs = Math.max(timestampMs - gapMs, firstMs); ;) {
      const [indexKey] = this.index.keys.between(prefix + timeText(fromMs), prefix + CLOCK_KEY, 1)
      if (indexKey === undefined) return near
      const endMs = timeAt(indexKey, prefix.length)
      const startMs = timeAt(indexKey, prefix.length + TIME_BYTES)
      if (startMs > timestampMs + gapMs) return near
      const cell = this.cells.at(indexKey.slice(prefix.length) + keyText, key, false)
      if (cell.value !== undefined) near.push({ startMs, endMs, indexKey, cell })
      fromMs = endMs + 1
    }
  }
}

export function aggregateSessions(input: Edge, store: Store, fold: SessionFold): Node {
  return windowedNode('session', input, store, (task, out) => new Sessions(task, store, fold, out))
}
