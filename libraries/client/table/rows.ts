/** The rows of a table. They stay encoded, so their size is known and no caller changes them. */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { decoded } from '../consume/decode.ts'
import { movedKeyError } from '../consume/key-history.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import type { Codec } from '../topics/codec.ts'
import { ownKeyOf, withSortedProperties } from '../topics/own-key.ts'
import type { Topic } from '../topics/topic.ts'

export interface StoredRow {
  readonly partition: number
  readonly offset: number
  /** The encoded value, with one character per byte. */
  readonly text: string
  /** Only the header that names the value's schema is kept. */
  readonly headers: ConsumedRecord['headers']
}

/** The heap that a row takes beyond its key and value. */
const ROW_BYTES = 160
const TOMBSTONE_BYTES = 80
const MOVED_KEY_REMEDY = 'write the current rows to a new topic, and read that one'
const NO_HEADERS: ConsumedRecord['headers'] = []

export class Rows<K, V> {
  /** By ID, which is the key's encoding with one character per byte. */
  readonly byId = new Map<string, StoredRow>()
  readonly #topic: Topic<K, V>
  readonly #keys: Codec<unknown>
  readonly #bytesMax: number
  #sizeBytes = 0
  /** The partitions of the backlog's tombstones, whose keys may still follow in another one. */
  #deleted: Map<string, number> | undefined = new Map()
  #deletedBytes = 0

  constructor(topic: Topic<K, V>, bytesMax: number) {
    this.#topic = topic
    this.#keys = withSortedProperties(topic.key as Codec<unknown>)
    this.#bytesMax = bytesMax
  }

  idOf(key: K): string {
    return textOf(this.#keys.encode(key))
  }

  /** Throws NotReadyError before it changes anything, and UserError if the table must fail. */
  write(record: ConsumedRecord, onChange: (id: string, before?: StoredRow) => void): void {
    const { key, value, partition, offset } = record
    if (key === null) return
    const id = textOf(ownKeyOf(this.#keys, key, record.headers))
    const last = this.byId.get(id)
    const home = last?.partition ?? this.#deleted?.get(id) ?? partition
    if (home !== partition) throw movedKeyError(record, home, MOVED_KEY_REMEDY)
    const headers = value === null ? NO_HEADERS : this.#prepare(value, record.headers)
    if (last !== undefined) this.#sizeBytes -= id.length + last.text.length + ROW_BYTES
    if (value !== null) {
      this.byId.set(id, { partition, offset, text: textOf(value), headers })
      this.#sizeBytes += id.length + value.length + ROW_BYTES
      onChange(id, last)
    } else {
      if (this.#deleted?.has(id) === false) this.#deletedBytes += id.length + TOMBSTONE_BYTES
      this.#deleted?.set(id, partition)
      if (this.byId.delete(id)) onChange(id, last)
    }
    if (this.#sizeBytes + this.#deletedBytes <= this.#bytesMax) return
    const tombstones = this.#deleted?.size ? ` and ${this.#deleted.size} tombstones` : ''
    const text = `the table ${this.#topic.name} exceeds ${this.#bytesMax} bytes`
    const size = `${this.byId.size} rows${tombstones}`
    throw new UserError(`${text} at ${size}; raise its option maxBytes`, 1, { code: 'oversized' })
  }

  onCaughtUp(): void {
    this.#deleted = undefined
    this.#deletedBytes = 0
  }

  /** Decodes a row, or a deleted row's key. Throws ProcessingError. */
  decode(id: string, row: StoredRow, isDeleted = false): { key: K; value: V | null } {
    const { partition, offset, headers } = row
    const value = isDeleted ? null : bytesOf(row.text)
    const topic = this.#topic.name
    const raw = { topic, partition, offset, timestampMs: 0, key: bytesOf(id), value, headers }
    const record = decoded(raw, this.#topic as Topic<unknown, unknown>)
    return { key: record.key as K, value: record.value as V | null }
  }

  /** Loads the value's schema now, because a lookup cannot wait for the registry. */
  #prepare(value: Buffer, headers: ConsumedRecord['headers']): ConsumedRecord['headers'] {
    const { framing } = this.#topic.value
    if (framing === undefined) return NO_HEADERS
    framing.prepare(value, headers)
    const own = headers.findLast(({ key }) => key === framing.header)
    return own?.value ? [{ key: own.key, value: Buffer.from(own.value) }] : NO_HEADERS
  }
}
