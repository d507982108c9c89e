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
import { mergeableSessions, sessionStartMs } from '../stores/session-keys.ts'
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
  const windows = { clock, due, newestMs }
  if (store.kind !== 'session') return { committed, windows, index }
  return { committed, windows, index: await withNeighbours(store, committed, index, fromMs) }
}

/**
 * Reads the store's clock. Kafka Streams and earlier releases do not maintain one, so if they wrote
 * last, it is derived from the highest timestamp, which is in an entry of the newest window.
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

/** Adds the sessions before `farMs` that a record could still merge with those in `index`. */
async function withNeighbours(
  { reachMs }: Store,
  committed: CommittedStore,
  index: SortedKeys,
  farMs: number,
): Promise<SortedKeys> {
  let found = index
  for (let toMs = farMs; toMs > 0; ) {
    let fromMs = toMs
    for (const key of found) fromMs = Math.min(fromMs, sessionStartMs(key) - reachMs)
    if (fromMs === toMs) break
    // At least double the range, so that a long chain of sessions takes few passes.
    fromMs = Math.min(fromMs, 2 * toMs - farMs)
    for await (const [key] of committed.entries({ from: timeText(fromMs), to: timeText(toMs) })) {
      found.add(indexKey('session', key))
    }
    found = SortedKeys.fromSorted(mergeableSessions(found, { farMs, reachMs, expiredMs: 0 }))
    toMs = fromMs
  }
  return found
}
