/**
 * Builds the indexes that an operator needs before it processes its first record. They hold only
 * keys, and values are read from the store on demand.
 */

import { recordsOfBlock } from '../flow/joins/join-blocks.ts'
import { decodeClock } from '../flow/windows/window-clock.ts'
import type { ClockState, LoadedStore } from '../graph/graph.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { CLOCK_KEY, dueText, indexKey, indexPrefix, timeAt, timeText } from '../state/layout.ts'
import { SortedKeys } from '../state/sorted-keys.ts'
import type { Store } from '../stores/store.ts'

export async function loadStore(store: Store, committed: CommittedStore): Promise<LoadedStore> {
  const index = new SortedKeys()
  if (store.dueMsOf !== undefined) {
    for await (const [key, kept] of committed.entries())
      index.add(dueText(store.dueMsOf(kept)) + key)
    return { committed, index }
  }
  if (store.kind === 'table') return { committed }
  if (store.kind === 'subscriptions' || store.kind === 'pending') {
    for await (const [key] of committed.entries()) index.add(key)
    return { committed, index }
  }
  const newest = await committed.last(CLOCK_KEY)
  const newestMs = newest === undefined ? -1 : timeAt(newest[0], 0)
  const clock = await loadClock(store, committed, newestMs)
  const due = new SortedKeys()
  const fromMs = clock.keptFromMs ?? timeAt(clock.emittedTo, 0) - store.reachMs
  for await (const [key, kept] of committed.entries({ from: timeText(fromMs), to: CLOCK_KEY })) {
    if (store.kind === 'join') {
      for (const { timestampMs, keyText, address } of recordsOfBlock(key, kept.value)) {
        const time = timeText(timestampMs)
        if (time + keyText + address >= clock.emittedTo) due.add(time + keyText + address)
        index.add(indexPrefix(keyText) + time + address)
      }
      continue
    }
    if (key >= clock.emittedTo) due.add(key)
    if (store.kind !== 'window') index.add(indexKey(store.kind, key))
  }
  return { committed, windows: { clock, due, newestMs }, index }
}

/**
 * Reads the store's clock. Kafka Streams does not maintain one, so if it is missing or outdated, it
 * is derived from the highest timestamp, which is in an entry of the newest window.
 */
async function loadClock(
  { kind, lagMs }: Store,
  committed: CommittedStore,
  newestMs: number,
): Promise<ClockState> {
  const kept = committed.get(CLOCK_KEY)
  const stored = decodeClock(kept)
  if (kind === 'join' && stored !== undefined) return stored
  let timeMs = kept?.timestampMs ?? -1
  for await (const [, entry] of committed.entries({ from: timeText(newestMs), to: CLOCK_KEY })) {
    timeMs = Math.max(timeMs, entry.timestampMs)
  }
  if (stored !== undefined && kept!.timestampMs === timeMs) return stored
  const closedMs = Math.max(stored?.closedMs ?? 0, timeMs - lagMs)
  return { timeMs, closedMs, emittedTo: timeText(closedMs), latestMs: timeMs }
}
