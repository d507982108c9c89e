/**
 * Checks that metadata is linearizable: for each topic, some order of all changes and reads must
 * agree with real time and with every response. The checker uses Wing and Gong's backtracking
 * search, with Lowe's memoization.
 */
import { type Admin, entriesOf, type History, type Violation } from './history.ts'

/** A search that exceeds this many steps is reported as a violation, never skipped. */
const STEPS_MAX = 200_000

/** A topic's state: partition count * CONFIG_MAX + config value, or 0 if it does not exist. */
type State = number
const CONFIG_MAX = 2 ** 30

export function metadataOrder(history: History): Violation[] {
  const violations: Violation[] = []
  const topics = new Map<string, Admin[]>()
  for (const entry of entriesOf(history, 'admin')) {
    const row = topics.get(entry.topic)
    if (row === undefined) topics.set(entry.topic, [entry])
    else row.push(entry)
  }
  for (const [topic, entries] of topics) {
    const message = new Search(entries).findViolation()
    if (message === undefined) continue
    violations.push({ checker: 'metadata-not-linear', message: `topic ${topic}: ${message}` })
  }
  return violations
}

class Search {
  /** The operations in order of their start, without failed reads. */
  readonly #entries: readonly Admin[]
  readonly #seen = new Set<string>()
  #steps = 0
  #furthest = 0

  constructor(entries: readonly Admin[]) {
    this.#entries = entries
      .filter(({ action, outcome }) => !isRead(action) || outcome === 'ok')
      // Reads and rejections may come from a stale image, so they may take effect earlier.
      .map((entry) => {
        const isOld = isRead(entry.action) || entry.outcome === 'refused'
        return isOld ? { ...entry, startMs: entry.startMs - (entry.staleMs ?? 0) } : entry
      })
      .sort((a, b) => a.startMs - b.startMs)
  }

  findViolation(): string | undefined {
    const isFound = this.#search(new Set(), 0)
    if (this.#steps > STEPS_MAX)
      return `the linearizability search gave up after ${STEPS_MAX} steps`
    if (isFound) return undefined
    const stuck = this.#entries[this.#furthest]
    return `the operations are not linearizable, starting at ${JSON.stringify(stuck)}`
  }

  /**
   * Searches for a valid order of the remaining operations. `placed` holds the indexes of the
   * operations that are already linearized.
   */
  #search(placed: ReadonlySet<number>, state: State): boolean {
    if (++this.#steps > STEPS_MAX) return false
    const entries = this.#entries
    const done = new Set(placed)
    const view = this.#placeIdle(done, state)
    if (view === undefined) return true
    const { first, limitMs } = view
    this.#furthest = Math.max(this.#furthest, Math.min(first, entries.length - 1))
    const key = `${state}:${[...done].filter((i) => i > first).sort((a, b) => a - b)}:${first}`
    if (this.#seen.has(key)) return false
    this.#seen.add(key)
    for (let i = first; i < entries.length && entries[i]!.startMs <= limitMs; i++) {
      if (done.has(i)) continue
      const next = step(entries[i]!, state)
      // An operation with an unknown outcome and no effect does not need to be placed.
      if (next === undefined || next === state) continue
      if (this.#search(new Set([...done, i]), next)) return true
    }
    return false
  }

  /**
   * Places every eligible operation that leaves the state unchanged. Placing these early is safe,
   * because no other response depends on them. Returns the window of candidates for the next step,
   * or undefined if all operations are placed.
   */
  #placeIdle(done: Set<number>, state: State): { first: number; limitMs: number } | undefined {
    const entries = this.#entries
    for (;;) {
      let first = 0
      while (done.has(first)) first++
      // An operation precedes all that start after it ends. One with an unknown outcome may take
      // effect at any time, or never.
      const left = entries.flatMap(({ outcome, endMs }, i) =>
        done.has(i) || outcome === 'unknown' ? [] : [endMs!],
      )
      if (left.length === 0) return undefined
      const limitMs = Math.min(...left)
      const count = done.size
      for (let i = first; i < entries.length && entries[i]!.startMs <= limitMs; i++) {
        const entry = entries[i]!
        if (done.has(i) || entry.outcome === 'unknown') continue
        if (step(entry, state) === state) done.add(i)
      }
      if (done.size === count) return { first, limitMs }
    }
  }
}

const isRead = (action: Admin['action']): boolean => action === 'read' || action === 'describe'

/** Returns the state after the operation, or undefined if its response contradicts `state`. */
function step(entry: Admin, state: State): State | undefined {
  const { action, partitions = 0, config = 0, outcome } = entry
  if (action === 'read') return partitions === Math.floor(state / CONFIG_MAX) ? state : undefined
  if (action === 'describe') return state > 0 && config === state % CONFIG_MAX ? state : undefined
  const after = change(entry, state)
  if (outcome === 'refused') return after === undefined ? state : undefined
  if (outcome === 'ok') return after
  return after ?? state
}

/** Returns the state after a successful change, or undefined if the change must be rejected. */
function change({ action, partitions = 0, config = 0 }: Admin, state: State): State | undefined {
  const before = Math.floor(state / CONFIG_MAX)
  switch (action) {
    case 'create':
      return before === 0 ? partitions * CONFIG_MAX : undefined
    case 'grow':
      return before > 0 && partitions > before
        ? partitions * CONFIG_MAX + (state % CONFIG_MAX)
        : undefined
    case 'configure':
      return before > 0 ? before * CONFIG_MAX + config : undefined
    default:
      return before > 0 ? 0 : undefined
  }
}
