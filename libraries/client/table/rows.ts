/** The rows of a table. They stay encoded, so their size is known and no caller changes them. */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { Clock } from '../../../base/clock.ts'
import { UserError } from '../../../base/errors.ts'
import { Heap } from '../../../base/heap.ts'
import { decodingError } from '../consume/decode.ts'
import { movedKeyError } from '../consume/key-history.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import { type Codec, decodeText } from '../topics/codec.ts'
import { ownKeyOf, withSortedProperties } from '../topics/own-key.ts'
import type { Topic } from '../topics/topic.ts'

export interface StoredRow {
  readonly partition: number
  readonly offset: number
  /** The encoded value, with one character per byte. */
  readonly text: string
  /** Only the header that names the value's schema is kept. */
  readonly headers: ConsumedRecord['headers']
  /** Undefined in a table without a TTL. */
  readonly expiresMs: number | undefined
}

export interface RowLimits {
  readonly bytesMax: number
  /** Infinity if rows do not expire. */
  readonly ttlMs: number
}

type OnChange = (id: string, before?: StoredRow) => void
type Expiry = { readonly id: string; readonly expiresMs: number }

const newExpiries = () => new Heap<Expiry>((a, b) => a.expiresMs < b.expiresMs)

/** The heap that a row takes beyond its key and value. */
const ROW_BYTES = 160
const EXPIRING_ROW_BYTES = 320
const TOMBSTONE_BYTES = 80
const MOVED_KEY_REMEDY = 'write the current rows to a new topic, and read that one'
const NO_HEADERS: ConsumedRecord['headers'] = []

export class Rows<K, V> {
  /** By ID, which is the key's encoding with one character per byte. */
  readonly byId = new Map<string, StoredRow>()
  readonly #topic: Topic<K, V>
  readonly #keys: Codec<unknown>
  readonly #bytesMax: number
  readonly #ttlMs: number
  readonly #rowBytes: number
  readonly #clock: Clock
  readonly #onChange: OnChange
  /** Has an entry for each row that expires, and at most as many for rows that were replaced. */
  #expiries = newExpiries()
  #sizeBytes = 0
  /** The partitions of the backlog's tombstones, whose keys may still follow in another one. */
  #deleted: Map<string, number> | undefined = new Map()
  #deletedBytes = 0

  constructor(topic: Topic<K, V>, limits: RowLimits, clock: Clock, onChange: OnChange) {
    this.#topic = topic
    this.#keys = withSortedProperties(topic.key as Codec<unknown>)
    this.#bytesMax = limits.bytesMax
    this.#ttlMs = limits.ttlMs
    this.#rowBytes = limits.ttlMs === Infinity ? ROW_BYTES : EXPIRING_ROW_BYTES
    this.#clock = clock
    this.#onChange = onChange
  }

  idOf(key: K): string {
    return textOf(this.#keys.encode(key))
  }

  /** Throws NotReadyError before it changes anything, and UserError if the table must fail. */
  write(record: ConsumedRecord): void {
    const { key, value, partition, offset } = record
    if (key === null) return
    const id = textOf(ownKeyOf(this.#keys, key, record.headers))
    const last = this.byId.get(id)
    const expiresMs = this.#ttlMs === Infinity ? undefined : record.timestampMs + this.#ttlMs
    if (expiresMs !== undefined && expiresMs <= this.#clock.nowMs()) {
      // An expired record takes no memory, and does not tie its key to a partition.
      if (last?.partition === partition) this.#delete(id, last)
      return
    }
    const home = last?.partition ?? this.#deleted?.get(id) ?? partition
    if (home !== partition) throw movedKeyError(record, home, MOVED_KEY_REMEDY)
    if (value !== null) {
      const headers = this.#prepare(value, record.headers)
      this.byId.set(id, { partition, offset, text: textOf(value), headers, expiresMs })
      this.#sizeBytes += value.length + (last ? -last.text.length : id.length + this.#rowBytes)
      if (expiresMs !== undefined) this.#schedule({ id, expiresMs })
      this.#onChange(id, last)
    } else {
      if (this.#deleted?.has(id) === false) this.#deletedBytes += id.length + TOMBSTONE_BYTES
      this.#deleted?.set(id, partition)
      if (last !== undefined) this.#delete(id, last)
    }
    if (this.#sizeBytes + this.#deletedBytes <= this.#bytesMax) return
    const tombstones = this.#deleted?.size ? ` and ${this.#deleted.size} tombstones` : ''
    const text = `the table ${this.#topic.name} exceeds ${this.#bytesMax} bytes`
    const size = `${this.byId.size} rows${tombstones}`
    throw new UserError(`${text} at ${size}; raise its option maxBytes`, 1, { code: 'oversized' })
  }

  /** Deletes the rows whose TTL has ended. */
  expire(): void {
    if (this.#expiries.size === 0) return
    const nowMs = this.#clock.nowMs()
    while ((this.#expiries.peek()?.expiresMs ?? Infinity) <= nowMs) {
      const { id, expiresMs } = this.#expiries.pop()!
      const row = this.byId.get(id)
      if (row?.expiresMs === expiresMs) this.#delete(id, row)
    }
  }

  #schedule(expiry: Expiry): void {
    this.#expiries.push(expiry)
    if (this.#expiries.size <= 2 * this.byId.size) return
    this.#expiries = newExpiries()
    for (const [id, row] of this.byId) this.#expiries.push({ id, expiresMs: row.expiresMs! })
  }

  #delete(id: string, row: StoredRow): void {
    this.byId.delete(id)
    this.#sizeBytes -= id.length + row.text.length + this.#rowBytes
    this.#onChange(id, row)
  }

  onCaughtUp(): void {
    this.#deleted = undefined
    this.#deletedBytes = 0
  }

  /** Decodes a row, or a deleted row's key. Throws ProcessingError. */
  decode(id: string, row: StoredRow, isDeleted = false): { key: K; value: V | null } {
    const { key, value } = this.#topic
    return {
      key: this.#field('key', key!, id, row),
      value: isDeleted ? null : this.#field('value', value, row.text, row),
    }
  }

  #field<T>(what: 'key' | 'value', codec: Codec<T>, text: string, row: StoredRow): T {
    try {
      return codec.decodeWithHeaders === undefined
        ? decodeText(codec, text)
        : codec.decodeWithHeaders(bytesOf(text), row.headers)
    } catch (cause) {
      throw decodingError({ ...row, topic: this.#topic.name }, what, codec, cause)
    }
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
