/** Loads the store entries that an operator needs before it processes its first record. */
import type { CommittedStore, Kept } from '../state/committed-store.ts'
import type { LoadedStore } from './graph.ts'
import { CLOCK_KEY, PREFIX, timeAt, timeText } from './layout.ts'
import type { Store } from './store.ts'

type Entry = readonly [key: string, kept: Kept]

export async function loadStore(store: Store, committed: CommittedStore): Promise<LoadedStore> {
  const newest = store.kind === 'table' ? undefined : await committed.last(CLOCK_KEY)
  if (newest === undefined) return { committed, entries: [], timeMs: -1 }
  const fromMs = Math.max(0, timeAt(newest[0], 0) - store.openMs)
  const entries: Entry[] = []
  // The highest timestamp seen is in one of the entries of the newest window.
  let timeMs = committed.get(CLOCK_KEY)?.timestampMs ?? -1
  const range = { from: timeText(fromMs), to: CLOCK_KEY }
  for await (const entry of committed.entries(range)) {
    entries.push(entry)
    timeMs = Math.max(timeMs, entry[1].timestampMs)
  }
  const earlier =
    store.kind === 'session' ? await neighbours(store, committed, entries, fromMs) : []
  return { committed, entries: [...earlier, ...entries], timeMs }
}

/** Finds earlier sessions that a record could still merge with one of `entries`. */
async function neighbours(
  { reachMs }: Store,
  committed: CommittedStore,
  entries: readonly Entry[],
  endMs: number,
): Promise<Entry[]> {
  /** For each key, the start of the earliest session that could merge into an open one. */
  const startsMs = new Map<string, number>()
  const note = ([storeKey]: Entry) => {
    const key = storeKey.slice(PREFIX.session)
    const startMs = timeAt(storeKey, PREFIX.session / 2)
    startsMs.set(key, Math.min(startMs, startsMs.get(key) ?? startMs))
  }
  entries.forEach(note)
  let found: Entry[] = []
  for (let toMs = endMs; toMs > 0; ) {
    let fromMs = toMs
    for (const startMs of startsMs.values()) fromMs = Math.min(fromMs, startMs - reachMs)
    if (fromMs === toMs) break
    fromMs = Math.max(0, fromMs)
    const range: Entry[] = []
    const bounds = { from: timeText(fromMs), to: timeText(toMs) }
    for await (const entry of committed.entries(bounds)) range.push(entry)
    // Check the latest first, because it may bring an earlier session within reach.
    const near = range.reverse().filter((entry) => {
      const startMs = startsMs.get(entry[0].slice(PREFIX.session))
      const isNear = startMs !== undefined && timeAt(entry[0], 0) + reachMs >= startMs
      if (isNear) note(entry)
      return isNear
    })
    found = [...near.reverse(), ...found]
    toMs = fromMs
  }
  return found
}
