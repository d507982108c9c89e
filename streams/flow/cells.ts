/**
 * A task's write-back cache of decoded store entries, including uncommitted changes, in front of
 * the committed store.
 *
 * Invariant: an entry is evicted only when the committed store holds the same value.
 */
import { type Codec, decodeText, encodeText, string } from '../codec.ts'
import { bytesOf, textOf } from '../partition.ts'
import { UnreadableState } from '../record-error.ts'
import type { CommittedStore, Kept } from '../state/committed-store.ts'
import { CLOCK_KEY } from './layout.ts'
import type { Store } from './store.ts'
import type { Undoable, UndoLog } from './undo.ts'

/** The number of cached entries above which those not used recently are evicted. */
const CELLS_MAX = 50_000
const CELLS_KEPT = 40_000

/** An aggregation function. */
export interface Fold {
  /** Returns the initial aggregate, or undefined if `add` handles the first record itself. */
  readonly init: () => unknown
  /** Returning null or undefined deletes the aggregate, so the next record starts a new one. */
  readonly add: (sum: unknown, value: unknown, key: unknown) => unknown
}

/** A cached entry. Its `value` is undefined if the key does not exist. */
export class Cell implements Undoable {
  readonly key: unknown
  readonly group: Group
  value: unknown
  timestampMs: number
  /** Whether the entry is dirty: it has changed since it was last taken for a commit. */
  isChanged = false
  /** The encoded key, which is computed at the entry's first commit. */
  storeKey: string | undefined
  #serial = -1
  #valueBefore: unknown
  #timestampBeforeMs = 0
  #wasChanged = false

  constructor(group: Group, key: unknown, value: unknown, timestampMs: number) {
    this.group = group
    this.key = key
    this.value = value
    this.timestampMs = timestampMs
  }

  /** Saves the entry in the undo log before the current record first changes it. */
  keep(log: UndoLog): void {
    if (this.#serial === log.serial) return
    this.#serial = log.serial
    this.#valueBefore = this.value
    this.#timestampBeforeMs = this.timestampMs
    this.#wasChanged = this.isChanged
    log.add(this)
  }

  undo(): void {
    this.value = this.#valueBefore
    this.timestampMs = this.#timestampBeforeMs
    this.isChanged = this.#wasChanged
  }
}

/** The entries that share a key prefix in the store: one window, or a whole table. */
export class Group {
  readonly prefix: string
  readonly startMs: number
  readonly cells = new Map<unknown, Cell>()
  /** Whether all of the group's entries are cached. If so, they are never evicted. */
  isWhole = false

  constructor(prefix: string, startMs: number) {
    this.prefix = prefix
    this.startMs = startMs
  }
}

/** A change to one entry that is waiting to be committed. */
export interface Change {
  readonly key: unknown
  /** Undefined if the entry was deleted. */
  readonly value: unknown
  readonly timestampMs: number
  readonly storeKey: string
  readonly kept: Kept | null
}

/** Creates the change that persists how far stream time advanced while the input was idle. */
export function clockChange(nowMs: number): Change {
  const kept = { value: '', timestampMs: nowMs }
  return { key: undefined, value: undefined, timestampMs: nowMs, storeKey: CLOCK_KEY, kept }
}

export class Cells {
  readonly #store: Store
  readonly #committed: CommittedStore
  readonly #log: UndoLog
  readonly #isText: boolean
  #changed: Cell[] = []
  #size = 0

  constructor(store: Store, committed: CommittedStore, log: UndoLog) {
    this.#store = store
    this.#committed = committed
    this.#log = log
    this.#isText = store.key === string
  }

  get(group: Group, key: unknown): Cell {
    const id = this.#isText ? key : textOf(this.#store.key.encode(key))
    const found = group.cells.get(id)
    if (found !== undefined) return found
    return this.#load(group, id, key)
  }

  set(cell: Cell, value: unknown, timestampMs: number): void {
    cell.keep(this.#log)
    cell.value = value
    cell.timestampMs = timestampMs
    if (cell.isChanged) return
    cell.isChanged = true
    this.#changed.push(cell)
  }

  /** Adds a record to an aggregate, whose timestamp is the highest among its records. */
  add(cell: Cell, fold: Fold, value: unknown, timestampMs: number): void {
    const isFirst = cell.value === undefined
    const sum = fold.add(isFirst ? fold.init() : cell.value, value, cell.key)
    const latestMs = isFirst ? timestampMs : Math.max(cell.timestampMs, timestampMs)
    this.set(cell, sum ?? undefined, latestMs)
  }

  /** Caches an entry that was read from the committed store. */
  put(group: Group, keyText: string, kept: Kept): Cell {
    const key = this.#store.key.decode(bytesOf(keyText))
    const cell = new Cell(group, key, decoded(this.#store, kept.value), kept.timestampMs)
    group.cells.set(this.#isText ? key : keyText, cell)
    this.#size++
    return cell
  }

  /**
   * Returns the entries changed since the last call, in order of first change. `keyOf` returns the
   * key that downstream operators see.
   */
  take(keyOf: (cell: Cell) => unknown): Change[] {
    const taken: Change[] = []
    for (const cell of this.#changed) {
      if (!cell.isChanged) continue
      cell.isChanged = false
      cell.storeKey ??= cell.group.prefix + textOf(this.#store.key.encode(cell.key))
      const { value, timestampMs, storeKey } = cell
      const kept =
        value === undefined ? null : { value: encodeText(this.#store.value, value), timestampMs }
      taken.push({ key: keyOf(cell), value, timestampMs, storeKey, kept })
    }
    this.#changed = []
    return taken
  }

  /** Returns a group's entries sorted by encoded key. */
  inOrder(group: Group): Cell[] {
    const rows = [...group.cells.values()].map((cell) => {
      return [textOf(this.#store.key.encode(cell.key)), cell] as const
    })
    return rows.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, cell]) => cell)
  }

  /** Evicts clean entries if the cache is full. Everything taken must have been committed. */
  trim(groups: Iterable<Group>): void {
    if (this.#size <= CELLS_MAX) return
    for (const group of groups) {
      if (group.isWhole) continue
      for (const [id, cell] of group.cells) {
        if (this.#size <= CELLS_KEPT) return
        if (cell.isChanged) continue
        group.cells.delete(id)
        this.#size--
      }
    }
  }

  /** Accounts for the removal of a group and all its entries. */
  forget(group: Group): void {
    this.#size -= group.cells.size
  }

  #load(group: Group, id: unknown, key: unknown): Cell {
    let kept: Kept | undefined
    if (!group.isWhole) {
      const text = this.#isText ? textOf(this.#store.key.encode(key)) : (id as string)
      kept = this.#committed.get(group.prefix + text)
    }
    const value = kept === undefined ? undefined : decoded(this.#store, kept.value)
    const cell = new Cell(group, key, value, kept?.timestampMs ?? -1)
    group.cells.set(id, cell)
    this.#size++
    return cell
  }
}

export function decoded(store: { name: string; value: Codec<unknown> }, text: string): unknown {
  try {
    return decodeText(store.value, text)
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UnreadableState(
      `the state in store ${store.name} is not valid ${store.value.name} (${reason}); ` +
        'if you changed its codec, give the store a new name',
      1,
      { cause: error },
    )
  }
}
