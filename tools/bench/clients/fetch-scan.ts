/**
 * An incremental parser for Fetch v12 responses that reads the header fields and skips the records.
 * It supports one topic with fewer than 127 partitions, so that every array length fits in one
 * byte.
 */

/**
 * The size of the fields before the topic name: frame length, correlation ID, tagged fields,
 * throttle time, error code, session ID, topic count and the length of the name.
 */
const RESPONSE_HEAD_BYTES = 21
const RESPONSE_ERROR_AT = 13
const NAME_LENGTH_AT = 20
/**
 * The size of a partition's fields before its records: index, error code, three offsets, an empty
 * list of aborted transactions and the preferred read replica.
 */
const PARTITION_HEAD_BYTES = 35
const HEAD_BYTES_MAX = 256

export type OnRecords = (partition: number, error: number, recordBytes: number) => void

export class FetchScan {
  /** Size of the current or most recent response. */
  sizeBytes = 0
  readonly #onRecords: OnRecords
  readonly #head = Buffer.alloc(HEAD_BYTES_MAX)
  #headLength = 0
  /** Bytes of the response that have not arrived yet. */
  #left = 0
  /** Bytes to skip before the next header. */
  #skip = 0
  /** Partitions left to parse, or -1 while the response header is being parsed. */
  #partitions = -1

  constructor(onRecords: OnRecords) {
    this.#onRecords = onRecords
  }

  /** Returns true if this chunk completes the response. Only one request may be in flight. */
  feed(chunk: Buffer): boolean {
    for (let at = 0; at < chunk.length;) {
      if (this.#skip > 0) {
        const count = Math.min(this.#skip, chunk.length - at)
        this.#skip -= count
        this.#left -= count
        at += count
        continue
      }
      this.#head[this.#headLength++] = chunk[at++]!
      this.#left--
      if (this.#partitions === -1) this.#parseResponseHead()
      else this.#parsePartitionHead()
    }
    if (this.#left !== 0 || this.#partitions !== 0) return false
    this.#partitions = -1
    return true
  }

  #parseResponseHead(): void {
    const head = this.#head
    if (this.#headLength === 4) {
      this.#left = head.readInt32BE(0)
      this.sizeBytes = this.#left
    }
    if (this.#headLength < RESPONSE_HEAD_BYTES) return
    if (this.#headLength < RESPONSE_HEAD_BYTES + head[NAME_LENGTH_AT]!) return
    const error = head.readInt16BE(RESPONSE_ERROR_AT)
    if (error !== 0) this.#onRecords(0, error, 0)
    this.#partitions = head[this.#headLength - 1]! - 1
    this.#headLength = 0
  }

  #parsePartitionHead(): void {
    const head = this.#head
    const last = this.#headLength - 1
    if (last < PARTITION_HEAD_BYTES || head[last]! >= 0x80) return
    let length = 0
    for (let at = last; at >= PARTITION_HEAD_BYTES; at--) length = length * 128 + (head[at]! & 0x7f)
    const recordBytes = Math.max(0, length - 1)
    this.#onRecords(head.readInt32BE(0), head.readInt16BE(4), recordBytes)
    this.#headLength = 0
    this.#partitions--
    // Skip the records and their tagged fields or, after the last partition, all that remains.
    this.#skip = this.#partitions === 0 ? this.#left : recordBytes + 1
  }
}
