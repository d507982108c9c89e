/*
 * Follows Fetch v12 answers as their bytes come: the few fields around the records are gathered, and
 * the records are stepped over. For one topic of less than 127 partitions, where each count takes
 * one byte.
 */

/** Length, correlation id, tags, throttle time, error, session, count of topics, length of name. */
const ANSWER_HEAD_BYTES = 21
const ANSWER_ERROR_AT = 13
const NAME_LENGTH_AT = 20
/** Index, error, three offsets, no aborted transactions, preferred replica. */
const PARTITION_HEAD_BYTES = 35
const HEAD_BYTES_MAX = 256

export type OnRecords = (partition: number, error: number, recordBytes: number) => void

export class FetchScan {
  /** Of the answer that comes or has come. */
  sizeBytes = 0
  readonly #onRecords: OnRecords
  readonly #head = Buffer.alloc(HEAD_BYTES_MAX)
  #headLength = 0
  /** Bytes of the answer that have not come. */
  #left = 0
  /** Bytes to step over. */
  #skip = 0
  /** Partitions that are to come; -1: the head of the answer does. */
  #partitions = -1

  constructor(onRecords: OnRecords) {
    this.#onRecords = onRecords
  }

  /** True when the answer ends with this chunk; there is one request at a time. */
  feed(chunk: Buffer): boolean {
    for (let at = 0; at < chunk.length; ) {
      if (this.#skip > 0) {
        const count = Math.min(this.#skip, chunk.length - at)
        this.#skip -= count
        this.#left -= count
        at += count
        continue
      }
      this.#head[this.#headLength++] = chunk[at++]!
      this.#left--
      if (this.#partitions === -1) this.#lookAtAnswer()
      else this.#lookAtPartition()
    }
    if (this.#left !== 0 || this.#partitions !== 0) return false
    this.#partitions = -1
    return true
  }

  #lookAtAnswer(): void {
    const head = this.#head
    if (this.#headLength === 4) {
      this.#left = head.readInt32BE(0)
      this.sizeBytes = this.#left
    }
    if (this.#headLength < ANSWER_HEAD_BYTES) return
    if (this.#headLength < ANSWER_HEAD_BYTES + head[NAME_LENGTH_AT]!) return
    const error = head.readInt16BE(ANSWER_ERROR_AT)
    if (error !== 0) this.#onRecords(0, error, 0)
    this.#partitions = head[this.#headLength - 1]! - 1
    this.#headLength = 0
  }

  #lookAtPartition(): void {
    const head = this.#head
    const last = this.#headLength - 1
    if (last < PARTITION_HEAD_BYTES || head[last]! >= 0x80) return
    let length = 0
    for (let at = last; at >= PARTITION_HEAD_BYTES; at--) length = length * 128 + (head[at]! & 0x7f)
    const recordBytes = Math.max(0, length - 1)
    this.#onRecords(head.readInt32BE(0), head.readInt16BE(4), recordBytes)
    this.#headLength = 0
    this.#partitions--
    // Behind the records are the partition's tags, and behind all partitions the rest.
    this.#skip = this.#partitions === 0 ? this.#left : recordBytes + 1
  }
}
