/**
 * Session window aggregation. A session groups the records of a key until an inactivity gap, and a
 * record that falls between two sessions can merge them. Sessions that can still change are held in
 * memory.
 */
import { Heap } from '../../base/heap.ts'
import { bytesOf, textOf } from '../partition.ts'
import type { Kept } from '../state/committed-store.ts'
import { type Change, clockChange, decoded, type Fold } from './cells.ts'
import type { Edge, Forward, Keeper, LoadedStore, Node, Outputs, TaskContext } from './graph.ts'
import { PREFIX, timeAt, timeText } from './layout.ts'
import type { Store } from './store.ts'
import { forwardAll } from './table.ts'
import { OperatorTime, type Undoable, type UndoLog } from './undo.ts'
import type { SessionWindows, Windowed } from './windows.ts'

export interface SessionFold extends Fold {
  readonly merge: (a: unknown, b: unknown, key: unknown) => unknown
}

interface Session {
  readonly key: unknown
  /** The encoded key, one character per byte. */
  readonly id: string
  readonly startMs: number
  readonly endMs: number
  readonly value: unknown
  /** Whether the session is in the committed store or is being committed. */
  isStored: boolean
}

interface End {
  readonly endMs: number
  readonly id: string
}

/** The state needed to undo the current record's changes. */
interface Before {
  readonly rows: (readonly [id: string, row: readonly Session[] | undefined])[]
  readonly changes: number
  readonly popped: End[]
}

const NONE: readonly Session[] = []
/** Expired sessions are deleted in bulk, in steps of this fraction of the retention period. */
const DROP_STEP = 1 / 24

class Sessions implements Keeper, Undoable {
  readonly #windows: SessionWindows
  readonly #store: Store
  readonly #undo: UndoLog
  readonly #loaded: LoadedStore
  readonly #time: OperatorTime
  /** Sessions that ended before this time are closed. */
  readonly #overMs: OperatorTime
  readonly #isEager: boolean
  readonly #results: Forward | undefined
  readonly #final: Forward | undefined
  /** Each encoded key's sessions in time order. The arrays are replaced, never mutated. */
  readonly #live = new Map<string, readonly Session[]>()
  /** The sessions added and removed since the last commit, in order. */
  #changes: { readonly session: Session; readonly isGone: boolean }[] = []
  /** When to check each key next, which is no later than the earliest end of its sessions. */
  readonly #ends = new Heap<End>((a, b) => a.endMs < b.endMs)
  readonly #nextEnd = new Map<string, number>()
  /** Closed sessions, which stay in memory while a record could still merge them with others. */
  readonly #over = new Heap<End>((a, b) => a.endMs < b.endMs)
  #before: Before = { rows: [], changes: 0, popped: [] }
  #serial = -1
  /** Whether stream time advanced without a record and must be persisted. */
  #isClockNew = false
  #oldestMs = 0

  constructor(task: TaskContext, store: Store, windows: SessionWindows, out: Outputs) {
    this.#windows = windows
    this.#store = store
    this.#undo = task.undo
    this.#loaded = task.load(store)
    this.#isEager = task.isEager
    this.#results = out('results')
    this.#final = out('final')
    const { timeMs, entries } = this.#loaded
    this.#time = new OperatorTime(task.undo, timeMs)
    this.#overMs = new OperatorTime(task.undo, this.#limitMs())
    for (const [key, kept] of entries) this.#put(key, kept)
  }

  /** Adds a record. Returns false if it is late, meaning that its session has already closed. */
  add(fold: SessionFold, key: unknown, value: unknown, timestampMs: number): boolean {
    const { gapMs } = this.#windows
    this.#time.advance(timestampMs)
    const id = textOf(this.#store.key.encode(key))
    const row = this.#live.get(id) ?? NONE
    const near = row.filter(({ startMs, endMs }) => {
      return endMs >= timestampMs - gapMs && startMs <= timestampMs + gapMs
    })
    const startMs = Math.min(timestampMs, ...near.map((one) => one.startMs))
    const endMs = Math.max(timestampMs, ...near.map((one) => one.endMs))
    const isInTime = endMs >= this.#limitMs()
    if (isInTime) {
      let sum = fold.init()
      for (const one of near) sum = sum === undefined ? one.value : fold.merge(sum, one.value, key)
      sum = fold.add(sum, value, key)
      const session = { key, id, startMs, endMs, value: sum, isStored: false }
      this.#replace(row, near, session)
    }
    this.#end()
    return isInTime
  }

  pass(toMs: number): void {
    const isDue = (this.#ends.peek()?.endMs ?? toMs) < this.#limitMs(toMs)
    if (this.#final === undefined || !isDue) return
    this.#time.advance(toMs)
    this.#isClockNew = true
    this.#end()
  }

  take(): readonly Change[] {
    const taken = new Map<string, Change>()
    const stored = new Set<string>()
    for (const { session, isGone } of this.#changes) {
      const { startMs, endMs, id, value } = session
      const storeKey = timeText(endMs) + timeText(startMs) + id
      const change = { key: this.#windowed(session), timestampMs: endMs, storeKey }
      if (isGone && session.isStored) stored.add(storeKey)
      if (!isGone) {
        const kept = { value: textOf(this.#store.value.encode(value)), timestampMs: endMs }
        taken.set(storeKey, { ...change, value, kept })
      } else if (stored.has(storeKey)) {
        taken.set(storeKey, { ...change, value: undefined, kept: null })
      } else {
        taken.delete(storeKey)
      }
    }
    for (const { session } of this.#changes) session.isStored = true
    this.#changes = []
    const changes = [...taken.values()]
    if (!this.#isEager) forwardAll(changes, this.#results)
    if (!this.#isClockNew) return changes
    this.#isClockNew = false
    return [...changes, clockChange(this.#time.nowMs)]
  }

  onCommitted(): void {
    const { gapMs, retentionMs } = this.#windows
    const farMs = this.#overMs.nowMs - 2 * gapMs
    while ((this.#over.peek()?.endMs ?? farMs) < farMs) {
      const { id } = this.#over.pop()!
      const row = this.#live.get(id) ?? NONE
      const left = row.slice(countApart(row, farMs, 2 * gapMs))
      if (left.length === 0) this.#live.delete(id)
      else this.#live.set(id, left)
    }
    const oldestMs = this.#time.nowMs - retentionMs
    if (oldestMs - this.#oldestMs < retentionMs * DROP_STEP) return
    this.#oldestMs = oldestMs
    this.#loaded.committed.dropBefore(timeText(oldestMs))
  }

  find(): undefined {
    return undefined
  }

  undo(): void {
    const { rows, changes, popped } = this.#before
    for (const [id, row] of rows.reverse()) {
      if (row === undefined) this.#live.delete(id)
      else this.#live.set(id, row)
    }
    this.#changes.length = changes
    for (const { id, endMs } of popped) this.#watch(id, endMs)
  }

  #keep(): Before {
    if (this.#serial !== this.#undo.serial) {
      this.#serial = this.#undo.serial
      this.#before = { rows: [], changes: this.#changes.length, popped: [] }
      this.#undo.add(this)
    }
    return this.#before
  }

  #replace(row: readonly Session[], near: readonly Session[], session: Session): void {
    const { id, endMs } = session
    this.#keep().rows.push([id, this.#live.get(id)])
    // Like Kafka Streams, emit tombstones even for unchanged bounds, unless the length is zero.
    const isTold = this.#isEager && session.startMs !== endMs
    for (const one of near) {
      this.#changes.push({ session: one, isGone: true })
      if (isTold) this.#results?.(this.#windowed(one), null, one.endMs)
    }
    const left = row.filter((one) => !near.includes(one))
    const isThere = session.value !== null && session.value !== undefined
    if (isThere) {
      left.push(session)
      left.sort((a, b) => a.endMs - b.endMs)
      this.#changes.push({ session, isGone: false })
      this.#watch(id, endMs)
    }
    this.#live.set(id, left)
    if (this.#isEager) this.#results?.(this.#windowed(session), session.value ?? null, endMs)
  }

  #watch(id: string, endMs: number): void {
    if ((this.#nextEnd.get(id) ?? Number.POSITIVE_INFINITY) <= endMs) return
    this.#nextEnd.set(id, endMs)
    this.#ends.push({ id, endMs })
  }

  /** Returns the time before which a session must have ended to be closed. */
  #limitMs(nowMs = this.#time.nowMs): number {
    return nowMs - this.#windows.graceMs - this.#windows.gapMs
  }

  /** Emits the sessions that have closed since the last call, ordered by end time. */
  #end(): void {
    const beforeMs = this.#overMs.nowMs
    const limitMs = this.#limitMs()
    if (limitMs <= beforeMs) return
    this.#overMs.advance(limitMs)
    const ended: Session[] = []
    while ((this.#ends.peek()?.endMs ?? limitMs) < limitMs) {
      const end = this.#ends.pop()!
      this.#keep().popped.push(end)
      if (this.#nextEnd.get(end.id) !== end.endMs) continue
      this.#nextEnd.delete(end.id)
      for (const session of this.#live.get(end.id) ?? NONE) {
        if (session.endMs >= limitMs) this.#watch(end.id, session.endMs)
        else if (session.endMs >= beforeMs) ended.push(session)
      }
    }
    ended.sort((a, b) => a.endMs - b.endMs || a.startMs - b.startMs || (a.id < b.id ? -1 : 1))
    for (const session of ended) {
      this.#over.push({ id: session.id, endMs: session.endMs })
      this.#final?.(this.#windowed(session), session.value, session.endMs)
    }
  }

  #put(storeKey: string, kept: Kept): void {
    const id = storeKey.slice(PREFIX.session)
    const session = {
      key: this.#store.key.decode(bytesOf(id)),
      id,
      startMs: timeAt(storeKey, PREFIX.session / 2),
      endMs: timeAt(storeKey, 0),
      value: decoded(this.#store, kept.value),
      isStored: true,
    }
    this.#live.set(id, [...(this.#live.get(id) ?? NONE), session])
    if (session.endMs < this.#overMs.nowMs) this.#over.push({ id, endMs: session.endMs })
    else this.#watch(id, session.endMs)
  }

  #windowed({ key, startMs, endMs }: Session): Windowed<unknown> {
    return { key, startMs, endMs }
  }
}

/**
 * Counts the leading sessions that can never be merged with later ones: they end before `farMs`,
 * which bounds the end of any future session, and the next one is more than `reachMs` away.
 */
function countApart(row: readonly Session[], farMs: number, reachMs: number): number {
  let count = 0
  for (let at = 0; at < row.length && row[at]!.endMs < farMs; at++) {
    const next = row[at + 1]
    if (next === undefined || next.startMs > row[at]!.endMs + reachMs) count = at + 1
  }
  return count
}

export function aggregateSessions(
  input: Edge,
  store: Store,
  windows: SessionWindows,
  fold: SessionFold,
): Node {
  const node: Node = {
    kind: 'session',
    name: store.name,
    inputs: [input],
    store,
    open(task, out) {
      const keeper = new Sessions(task, store, windows, out)
      const late = out('late')
      task.keep(node, keeper)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop(node, 'null_value')
        if (keeper.add(fold, key, value, timestampMs)) return
        task.drop(node, 'late')
        late?.(key, { value, startMs: timestampMs, endMs: timestampMs }, timestampMs)
      }
    },
  }
  return node
}
