/**
 * Tracks the stream time of a windowed store, which of its windows have closed, and which closed
 * windows still have a result to emit. Every store key begins with a time (a window's start, a
 * session's end or a record's timestamp), and its window is closed if that is before `closedMs`.
 *
 * Invariant: `closedMs` never decreases. It is persisted instead of being derived from the grace
 * period, so a release that changes `grace` neither reopens a window nor skips its result.
 */

import type { ClockState } from '../../graph/graph.ts'
import type { CommittedStore, StoredValue } from '../../state/committed-store.ts'
import { CLOCK_KEY, timeAt, timeText } from '../../state/layout.ts'
import type { SortedKeys } from '../../state/sorted-keys.ts'
import { KeyIndex } from '../../stores/key-index.ts'
import type { Store } from '../../stores/store.ts'
import type { Change } from '../../stores/store-cache.ts'
import { OperatorTime, type UndoLog } from '../../stores/undo.ts'
import { closedBeforeMs, closesAtMs } from './windows.ts'

/**
 * The most results that one step emits when windows close. The rest follow in later steps, so that
 * the task can commit in between and their number does not determine its memory.
 */
export const RESULTS_PER_STEP = 1000

/** Returns undefined if the entry is missing or has only a timestamp. */
export function decodeClock(kept: StoredValue | undefined): ClockState | undefined {
  if (kept === undefined || kept.value === '') return undefined
  const state = JSON.parse(kept.value) as ClockState
  return { ...state, emittedTo: Buffer.from(state.emittedTo, 'base64').toString('latin1') }
}

function encodeClock(state: ClockState): string {
  const emittedTo = Buffer.from(state.emittedTo, 'latin1').toString('base64')
  return JSON.stringify({ ...state, emittedTo })
}

export class WindowClock {
  readonly #store: Store
  readonly #time: OperatorTime
  readonly #closed: OperatorTime
  readonly #latest: OperatorTime
  /** The store keys whose results have not been emitted. Undefined if nothing consumes them. */
  readonly #due: KeyIndex | undefined
  /** No key in `#due` begins with an earlier time. */
  #firstDueMs = 0
  readonly #undo: UndoLog
  #taken: ClockState

  constructor(undo: UndoLog, store: Store, state: ClockState, due: SortedKeys | undefined) {
    this.#undo = undo
    this.#store = store
    this.#time = new OperatorTime(undo, state.timeMs)
    this.#closed = new OperatorTime(undo, state.closedMs)
    this.#latest = new OperatorTime(undo, state.latestMs)
    this.#due = due === undefined ? undefined : new KeyIndex(undo, due)
    this.#taken = state
  }

  get nowMs(): number {
    return this.#time.nowMs
  }

  get latestMs(): number {
    return this.#latest.nowMs
  }

  get closedMs(): number {
    return this.#closed.nowMs
  }

  /** The results of all windows before this time have been emitted. */
  get emittedToMs(): number {
    const next = this.nextClosed()
    return next === undefined ? this.closedMs : timeAt(next, 0)
  }

  onRecord(timestampMs: number): void {
    this.#latest.advance(timestampMs)
  }

  advance(toMs: number): void {
    this.#time.advance(toMs)
    this.#closed.advance(closedBeforeMs(this.#store, this.#time.nowMs))
  }

  /** Registers an open window, whose result is due when it closes. */
  watch(storeKey: string): void {
    if (this.#due?.add(storeKey) !== true) return
    this.#firstDueMs = Math.min(this.#firstDueMs, timeAt(storeKey, 0))
  }

  /** Returns false if the window's result was not due. */
  unwatch(storeKey: string): boolean {
    if (this.#due?.delete(storeKey) !== true) return false
    this.#undo.add(this)
    return true
  }

  /** Called when a key returns to `#due`. */
  undo(): void {
    this.#firstDueMs = 0
  }

  /** Returns the time at which the next window closes, or any time after `byMs` if it is later. */
  dueMs(byMs: number): number {
    if (this.#due === undefined) return Number.POSITIVE_INFINITY
    if (this.#firstDueMs < this.closedAt(byMs)) this.#findFirst()
    const closesMs = closesAtMs(this.#store, this.#firstDueMs)
    return this.#firstDueMs < this.closedMs ? Math.min(closesMs, this.nowMs) : closesMs
  }

  /** Returns the time before which all windows have closed once stream time is `timeMs`. */
  closedAt(timeMs: number): number {
    return Math.max(this.closedMs, closedBeforeMs(this.#store, timeMs))
  }

  #findFirst(): string | undefined {
    const first = this.#due!.keys.first()
    this.#firstDueMs = first === undefined ? Number.POSITIVE_INFINITY : timeAt(first, 0)
    return first
  }

  /** Returns the first closed window whose result has not been emitted. */
  nextClosed(): string | undefined {
    if (this.#due === undefined || this.#firstDueMs >= this.closedMs) return undefined
    const first = this.#findFirst()
    return this.#firstDueMs < this.closedMs ? first : undefined
  }

  /** Passes closed windows to `emit` in the order of their store keys, up to the limit per step. */
  emitClosed(emit: (storeKey: string) => void): void {
    for (let count = 0; count < RESULTS_PER_STEP; count++) {
      const next = this.nextClosed()
      if (next === undefined) return
      this.unwatch(next)
      emit(next)
    }
  }

  /** Appends the change that persists the clock, if it has moved since the last call. */
  take(changes: Change[], join?: Pick<ClockState, 'keptFromMs' | 'nextSequence'>): Change[] {
    const { nowMs: timeMs, closedMs, latestMs } = this
    const emittedTo = this.nextClosed() ?? timeText(closedMs)
    const state = { timeMs, closedMs, emittedTo, latestMs, ...join }
    const timestampMs = Math.max(timeMs, latestMs)
    const taken = this.#taken
    const kept = { value: encodeClock(state), timestampMs }
    if (timestampMs < 0 || kept.value === encodeClock(taken)) return changes
    // Until the entries are written, the clock accounts for them but closes no more windows.
    const interim = () => {
      const before = { ...taken, latestMs, nextSequence: join?.nextSequence }
      return { value: encodeClock(before), timestampMs }
    }
    this.#taken = state
    const storeKey = CLOCK_KEY
    changes.push({ key: undefined, value: undefined, timestampMs, storeKey, kept, interim })
    return changes
  }
}

/** Deletes the expired entries of a store. It does so in bulk, because a deletion scans caches. */
export function dropExpired(rows: CommittedStore, beforeMs: number, stepMs: number): void {
  const droppedMs = rows.droppedTo === undefined ? 0 : timeAt(rows.droppedTo, 0)
  if (beforeMs - droppedMs >= stepMs) rows.dropBefore(timeText(beforeMs))
}
