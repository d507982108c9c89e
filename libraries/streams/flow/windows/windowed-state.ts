/** The state that the aggregations over time windows, sliding windows and sessions share. */

import { UserError } from '../../../../base/errors.ts'
import type { Edge, Forward, Node, Outputs, TaskContext } from '../../graph/graph.ts'
import { unroundingFold } from '../../migrations/rounded-values.ts'
import type { CommittedStore } from '../../state/committed-store.ts'
import { CLOCK_KEY, indexedTimeMs, PREFIX, TIME_BYTES, timeAt } from '../../state/layout.ts'
import type { Store } from '../../stores/store.ts'
import type { Change, Fold } from '../../stores/store-cache.ts'
import { IndexedStore } from '../indexed-store.ts'
import { Updates } from '../updates.ts'
import { decodeClock, dropExpired, WindowClock } from './window-clock.ts'
import { closedBeforeMs, endMsOf, type Windowed } from './windows.ts'

/** Expired windows are deleted in steps of this fraction of the retention period. */
const DROP_STEP = 1 / 24

/** Reports that a record missed a window because it had closed. */
export type OnLate = (startMs: number, endMs: number) => void

/** Returns the key that downstream operators and queries see for a store entry. */
export function windowedKey(store: Store, storeKey: string, key: unknown): Windowed<unknown> {
  const firstMs = timeAt(storeKey, 0)
  if (store.kind === 'session') {
    return { key, startMs: timeAt(storeKey, TIME_BYTES), endMs: firstMs }
  }
  return { key, startMs: firstMs, endMs: endMsOf(store, firstMs) }
}

/** Returns the time before which a store's windows are neither retained nor needed. */
function expiredMsOf(store: Store, nowMs: number, emittedToMs: number): number {
  const neededMs = store.kind === 'sliding' ? emittedToMs - store.reachMs : emittedToMs
  return Math.min(nowMs - store.retentionMs! - store.sizeMs, neededMs)
}

/** Works like `expiredMsOf`, as of the last commit. Returns 0 for a store without a clock. */
function committedExpiryOf(store: Store, rows: CommittedStore): number {
  const clock = store.retentionMs === undefined ? undefined : decodeClock(rows.get(CLOCK_KEY))
  return clock === undefined ? 0 : expiredMsOf(store, clock.timeMs, timeAt(clock.emittedTo, 0))
}

/** Deletes the expired windows from a copy of another instance's store, as its owner does. */
export function expireCopy(store: Store, rows: CommittedStore): void {
  dropExpired(rows, committedExpiryOf(store, rows), (store.retentionMs ?? Infinity) * DROP_STEP)
}

/** Throws UserError if a query would lack windows only because of the default retention. */
export function checkRetained(store: Store, rows: CommittedStore, fromMs: number): void {
  if (store.hasRetention !== false || store.kind === 'session') return
  const expiredMs = committedExpiryOf(store, rows)
  if (expiredMs <= Math.max(0, fromMs)) return
  throw new UserError(
    `the windows of ${store.name} before ${Temporal.Instant.fromEpochMilliseconds(expiredMs)} ` +
      'have expired. Query a later period, or give the windows the option retention, which ' +
      'keeps future ones for that long and lets a query leave out the older ones',
    1,
    { code: 'conflict' },
  )
}

/** For sessions and sliding windows, the index has those that a record can still use. */
export abstract class WindowedState<F extends Fold = Fold> extends IndexedStore {
  protected readonly task: TaskContext
  protected readonly store: Store
  protected readonly fold: F
  protected readonly clock: WindowClock
  protected readonly updates: Updates
  /** The windows before this time have closed at the current record. */
  protected closedMs = 0
  readonly #final: Forward | undefined
  readonly #committed: CommittedStore
  /** The windows before this time had expired at the last `take`. */
  #expiredMs = 0

  constructor(task: TaskContext, store: Store, fold: F, out: Outputs) {
    super(store, task.load(store), task.undo)
    const { committed, windows, rounded } = task.load(store)
    this.task = task
    this.store = store
    this.fold = unroundingFold(rounded, fold)
    this.updates = new Updates(task, out)
    this.#final = out('final')
    const due = this.#final === undefined ? undefined : windows!.due
    this.clock = new WindowClock(task.undo, store, windows!.clock, due)
    this.#committed = committed
  }

  /** Adds a record to those of its windows that are not before `closedMs`. */
  protected abstract aggregate(
    key: unknown,
    value: unknown,
    timestampMs: number,
    onLate: OnLate,
  ): void

  add(key: unknown, value: unknown, timestampMs: number, onLate: OnLate): void {
    this.clock.onRecord(timestampMs)
    this.closedMs = this.clock.closedAt(this.task.eventMs())
    this.aggregate(key, value, timestampMs, onLate)
  }

  dueMs(byMs: number): number {
    return this.clock.dueMs(byMs)
  }

  pass(toMs: number): void {
    this.clock.advance(toMs)
    this.clock.emitClosed(this.#emit)
  }

  readonly #emit = (storeKey: string): void => {
    const found = this.cells.peek(storeKey, storeKey.slice(PREFIX[this.store.kind]))
    if (found === undefined) return
    this.#final!(
      windowedKey(this.store, storeKey, found.key),
      found.value,
      found.timestampMs,
      storeKey,
    )
  }

  override take(): readonly Change[] {
    const changes = this.cells.take(({ storeKey, key }) => windowedKey(this.store, storeKey, key))
    this.updates.flush(changes)
    // The clock moves on during the commit, and a crash would undo that.
    this.#expiredMs = expiredMsOf(this.store, this.clock.nowMs, this.clock.emittedToMs)
    return this.clock.take(changes)
  }

  override onCommitted(): void {
    const fromMs = this.clock.closedMs - this.store.reachMs
    this.index.sweep((key) => indexedTimeMs(key) >= fromMs)
    this.cells.trim(this.clock.emittedToMs - this.store.reachMs)
    dropExpired(this.#committed, this.#expiredMs, this.store.retentionMs! * DROP_STEP)
  }
}

/** Creates the node of a windowed aggregation, with the outputs 'results', 'final' and 'late'. */
export function windowedNode(
  kind: string,
  input: Edge,
  store: Store,
  open: (task: TaskContext, out: Outputs) => WindowedState,
  /** Returns the earliest window that can begin at or after a time. */
  firstWindowFrom = (timeMs: number) => timeMs,
): Node {
  return {
    kind,
    name: store.name,
    inputs: [input],
    store,
    windowsInKeys: (port) => Number(port !== 'late'),
    timing: {
      graceMs: store.graceMs!,
      outputs: { final: (eventMs) => firstWindowFrom(closedBeforeMs(store, eventMs)) },
    },
    open(task, out) {
      const state = open(task, out)
      const late = out('late')
      task.keep(state)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop('null_value')
        state.add(key, value, timestampMs, (startMs, endMs) => {
          task.drop('late')
          late?.(key, { value, startMs, endMs }, timestampMs)
        })
      }
    },
  }
}
