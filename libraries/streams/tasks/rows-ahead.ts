/**
 * Finds the row that a table is about to get from the fetched records of its topic. The records
 * are only read here, and take effect in their turn, so no other lookup sees them earlier.
 */
import { textOf } from '../../../base/byte-text.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { ownKeyOf } from '../../client/topics/own-key.ts'
import { originOf } from '../graph/dataflow.ts'
import type { Node, Source } from '../graph/graph.ts'
import { decodedPart } from '../record-error.ts'
import { keyTextOf } from '../stores/store-cache.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs } from '../time/stamp.ts'
import { QUEUED_BYTES_MAX, type RecordQueue } from './record-queue.ts'

/** Returns the row that `table` gets from a value of its topic, through any `filter` and `map`. */
export function rowIn(table: Node, key: unknown, read: () => unknown): unknown {
  const { derive, inputs } = table
  try {
    return (derive ? derive(rowIn(inputs[0]!.node, key, read), key) : read()) ?? undefined
  } catch {
    // The row fails in its own turn, and the record that looks for it is not at fault.
    return undefined
  }
}

export class RowsAhead {
  readonly #table: Node
  readonly #topic: Source['topic']
  readonly #queue: RecordQueue
  /** The records that have been read, by key. Their values are decoded only on demand. */
  readonly #records = new Map<string, ConsumedRecord[]>()
  #last = { offset: -1, timestampMs: -1 }
  /** Whether the last `find` has run out of fetched records. */
  #isShort = false
  /** The processed records are forgotten when the table passes this offset. */
  #pruneOffset = -1

  constructor(table: Node, queue: RecordQueue) {
    this.#table = table
    this.#topic = originOf(table).source!.topic
    this.#queue = queue
  }

  /** Whether the last `find` may have another result once more records are fetched. */
  get needsMore(): boolean {
    return this.#isShort && this.#queue.sizeBytes < QUEUED_BYTES_MAX
  }

  /** Returns the first row that a key's unprocessed records give the table until `untilMs`. */
  find(key: unknown, untilMs: EventMs): unknown {
    const { offset } = this.#queue
    const { key: keyCodec, value: codec } = this.#topic
    if (offset > this.#pruneOffset) this.#prune(offset)
    // A record from a fast clock can be followed by earlier ones.
    do this.#isShort = this.#last.offset < offset || this.#last.timestampMs <= untilMs + JUMP_MS
    while (this.#isShort && this.#readNext())
    const records = this.#records.size > 0 && this.#records.get(keyTextOf(keyCodec!, key))
    // A record that gives no row is removed, so that it is examined only once.
    for (; records && records.length > 0; records.shift()) {
      const { offset: own, timestampMs, value, headers } = records[0]!
      if (own < offset) continue
      if (timestampMs > untilMs) break
      const row = rowIn(this.#table, key, () => decodedPart(value, codec, 'value', headers))
      if (row !== undefined) return row
    }
    return undefined
  }

  #prune(offset: number): void {
    for (const [text, records] of this.#records) {
      while ((records[0]?.offset ?? offset) < offset) records.shift()
      if (records.length === 0) this.#records.delete(text)
    }
    this.#pruneOffset = Math.max(offset, this.#last.offset)
  }

  #readNext(): boolean {
    const record = this.#queue.peek(this, this.#queue.offset)?.reader.record()
    if (record === undefined) return false
    this.#last = record
    if (record.key === null || record.value === null) return true
    const text = textOf(ownKeyOf(this.#topic.key!, record.key, record.headers))
    this.#records.getOrInsert(text, []).push(record)
    return true
  }
}
