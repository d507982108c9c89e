/**
 * Finds the rows that a table is about to get, for a lookup that has missed. The row may have been
 * written first, by a host whose clock is fast. The rows are only read here, and take effect in
 * their turn, so a miss changes neither the order of the records nor what the later ones see.
 */
import type { Node } from '../graph/graph.ts'
import { keyTextOf } from '../stores/store-cache.ts'
import type { EventMs } from '../time/stamp.ts'
import { InputRecord } from './input-record.ts'
import type { InputPlan } from './plan.ts'
import type { RecordQueue } from './record-queue.ts'

const QUEUED_BYTES_MAX = 4 * 1024 * 1024
const NO_ROWS: readonly Row[] = []

interface Row {
  readonly offset: number
  readonly timestampMs: EventMs
  readonly value: unknown
}

/** Returns what a row of a topic's table becomes in the `filter` or `map` that ends in `table`. */
export function rowIn(table: Node | undefined, key: unknown, value: unknown): unknown {
  if (table?.derive === undefined) return value
  try {
    return table.derive(rowIn(table.inputs[0]!.node, key, value), key) ?? undefined
  } catch {
    // The row fails in its own turn, which the record that looks for it must not be blamed for.
    return undefined
  }
}

export class RowsAhead {
  readonly #plan: InputPlan
  readonly #queue: RecordQueue
  readonly #record: InputRecord
  readonly #rows = new Map<string, Row[]>()
  #last: Row = { offset: -1, timestampMs: -1, value: null }
  /** Whether the last `find` has run out of fetched records. */
  #isShort = false
  /** The rows that have taken effect are forgotten when the table passes this offset. */
  #pruneOffset = 0

  constructor(plan: InputPlan, queue: RecordQueue) {
    this.#plan = plan
    this.#queue = queue
    this.#record = new InputRecord(plan)
  }

  /** Whether the last `find` may have another result once more records are fetched. */
  get needsMore(): boolean {
    return this.#isShort && this.#queue.sizeBytes < QUEUED_BYTES_MAX
  }

  /** Returns the first row that a key's unprocessed records give `table` until `untilMs`. */
  find(table: Node, key: unknown, untilMs: EventMs): unknown {
    const { offset } = this.#queue
    if (offset > this.#pruneOffset && this.#rows.size > 0) this.#prune(offset)
    // A table with `time` has already processed all that it has fetched.
    do this.#isShort = this.#last.offset < offset || this.#last.timestampMs <= untilMs
    while (this.#isShort && !this.#plan.isUnordered && this.#readNext())
    for (const row of this.#rows.get(keyTextOf(this.#plan.nodes[0]!.store!.key, key)) ?? NO_ROWS) {
      if (row.offset >= offset && row.timestampMs > untilMs) break
      const found = row.offset < offset ? undefined : rowIn(table, key, row.value)
      if (found !== undefined) return found
    }
    return undefined
  }

  #prune(offset: number): void {
    for (const [text, rows] of this.#rows) {
      if (rows.at(-1)!.offset < offset) this.#rows.delete(text)
      else while (rows[0]!.offset < offset) rows.shift()
    }
    this.#pruneOffset = this.#last.offset
  }

  #readNext(): boolean {
    const record = this.#record
    const reader = this.#queue.peek('rows', this.#queue.offset)?.reader
    record.read(reader)
    if (reader === undefined) return false
    if (!record.findTime(-1)) return true
    const { source, store } = this.#plan.nodes[0]!
    const [key, value] = [record.key(source!.topic), record.value(source!.topic)]
    this.#last = { offset: reader.offset, timestampMs: record.timestampMs, value }
    if (value !== null) this.#rows.getOrInsert(keyTextOf(store!.key, key), []).push(this.#last)
    return true
  }
}
