/**
 * The entries of a store that a task works with: decoded, with what is not committed yet. Behind
 * them lies what was committed.
 *
 * Invariant: an entry leaves memory only when the committed store has the same.
 */
import { type Codec, decodeText, encodeText, string } from '../codec.ts'
import { bytesOf, textOf } from '../partition.ts'
import { UnreadableState } from '../record-error.ts'
import type { CommittedStore, Kept } from '../state/committed-store.ts'
import type { Store } from './graph.ts'
import { CLOCK_KEY } from './layout.ts'
import type { Undoable, UndoLog } from './undo.ts'

/** Entries in memory; beyond it those that were not used lately go. */
const CELLS_MAX = 50_000
const CELLS_KEPT = 40_000

/** How records become one value. */
export interface Fold {
  /** For the first record of a key: undefined when `add` begins by itself. */
  readonly init: () => unknown
  /** Null or undefined: nothing is left, and the next record is a first one. */
  readonly add: (sum: unknown, value: unknown, key: unknown) => unknown
}

/** One entry. `value` undefined: there is none. */
export class Cell implements Undoable {
  readonly key: unknown
  readonly group: Group
  value: unknown
  timestampMs: number
  /** It differs from what was committed, or is being committed. */
  isChanged = false
  /** Known from its first commit on. */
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

  /** Before its first change by a record. */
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

/** Entries whose keys in the store begin with the same text: those of one window, or all. */
export class Group {
  readonly prefix: string
  readonly startMs: number
  readonly cells = new Map<unknown, Cell>()
  /** All its entries are in memory, and stay there. */
  isWhole = false

  constructor(prefix: string, startMs: number) {
    this.prefix = prefix
    this.startMs = startMs
  }
}

/** Of one entry, to be committed. */
export interface Change {
  readonly key: unknown
  /** Undefined: it is gone. */
  readonly value: unknown
  readonly timestampMs: number
  readonly storeKey: string
  readonly kept: Kept | null
}

/** Keeps how far time went on while no record came. */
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

  /** Its time is that of the latest record in it. */
  add(cell: Cell, fold: Fold, value: unknown, timestampMs: number): void {
    const isFirst = cell.value === undefined
    const sum = fold.add(isFirst ? fold.init() : cell.value, value, cell.key)
    const latestMs = isFirst ? timestampMs : Math.max(cell.timestampMs, timestampMs)
    this.set(cell, sum ?? undefined, latestMs)
  }

  /** An entry that was read from the committed store. */
  put(group: Group, keyText: string, kept: Kept): Cell {
    const key = this.#store.key.decode(bytesOf(keyText))
    const cell = new Cell(group, key, decoded(this.#store, kept.value), kept.timestampMs)
    group.cells.set(this.#isText ? key : keyText, cell)
    this.#size++
    return cell
  }

  /**
   * What was changed since the last call, in the order of the first change. `keyOf` gives the key
   * by which others know an entry.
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

  /** Those of a group, in the order of their keys' bytes. */
  inOrder(group: Group): Cell[] {
    const rows = [...group.cells.values()].map((cell) => {
      return [textOf(this.#store.key.encode(cell.key)), cell] as const
    })
    return rows.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, cell]) => cell)
  }

  /** All that was taken is committed: memory may forget it. */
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

  /** The group is gone, with all in it. */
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
      `what ${store.name} kept is no ${store.value.name} (${reason}): under this name it was ` +
        'kept in another form. Give the new form a new name',
      1,
      { cause: error },
    )
  }
}
