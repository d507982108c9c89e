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

interface Row {
  readonly offset: number
  readonly timestampMs: EventMs
  readonly value: unknown
}

const rowIn = (table: Node, key: unknown, value: unknown): unknown =>
  table.derive ? table.derive(rowIn(table.inputs[0]!.node, key, value), key) : value

export class RowsAhead {
  readonly #plan: InputPlan
  readonly #queue: RecordQueue
  readonly #record: InputRecord
  readonly #rows = new Map<string, Row[]>()
  #last: Row | undefined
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

  /** Returns what a key's first unprocessed row is in `table`, unless it is after `untilMs`. */
  find(table: Node, key: unknown, untilMs: EventMs): unknown {
    const { offset } = this.#queue
    const isAhead = (row?: Row): row is Row => row !== undefined && row.offset >= offset
    const isComplete = () => isAhead(this.#last) && this.#last.timestampMs > untilMs
    // A table with `time` has already processed all that it has fetched.
    while (!this.#plan.isUnordered && !isComplete() && this.#readNext());
    this.#isShort = !isComplete()
    if (offset > this.#pruneOffset) {
      for (const [text, rows] of this.#rows) {
        if (isAhead(rows.at(-1))) this.#rows.set(text, rows.filter(isAhead))
        else this.#rows.delete(text)
      }
      this.#pruneOffset = this.#last?.offset ?? offset
    }
    const row = this.#rows.size === 0 ? undefined : this.#rows.get(this.#textOf(key))?.find(isAhead)
    if (row === undefined || row.timestampMs > untilMs) return undefined
    try {
      return rowIn(table, key, row.value)
    } catch {
      // The row fails in its own turn, which the record that looks for it must not be blamed for.
      return undefined
    }
  }

  #readNext(): boolean {
    const record = this.#record
    const reader = this.#queue.peek('rows', this.#queue.offset)?.reader
    record.read(reader)
    if (reader === undefined) return false
    if (!record.findTime(-1)) return true
    const { topic } = this.#plan.nodes[0]!.source!
    const row = {
      offset: reader.offset,
      timestampMs: record.timestampMs,
      value: record.value(topic),
    }
    if (row.value !== null) this.#rows.getOrInsert(this.#textOf(record.key(topic)), []).push(row)
    this.#last = row
    return true
  }

  #textOf(key: unknown): string {
    return keyTextOf(this.#plan.nodes[0]!.store!.key, key)
  }
}
