/**
 * Buffers for large messages to followers. `MessageBuffers` reuses a stream's buffers once the
 * follower has processed them, because off-heap allocations trigger garbage collection.
 * `RecentReads` lets records that were read and validated for one follower be copied for the next.
 *
 * Invariants: a buffer is reused only after the credit for its message has arrived. All recent
 * reads are cleared at that point, so they never refer to overwritten bytes.
 */
import { assert } from '../../base/assert.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'

/** Smaller buffers come from Node's own pool. */
const SMALLEST_BYTES = 4096
/** Size classes: powers of two, plus space for the message headers. */
const CLASSES: readonly number[] = [17, 68, 136, 272, 544, 1088, 2176].map((size) => size * 1024)
/**
 * Limit on the total size of idle buffers. It is enough to cover the flow-control window even if
 * the messages fill only half of each buffer.
 */
const KEPT_BYTES_MAX = 6 * 1024 * 1024

interface InFlight {
  readonly buffer: Buffer
  /** The stream position at which the buffer's message ends. */
  readonly endBytes: number
}

export class MessageBuffers {
  readonly #free: Buffer[][] = CLASSES.map(() => [])
  readonly #inFlight: InFlight[] = []
  #freeBytes = 0

  /** Returns a buffer of at least `sizeBytes`. */
  take(sizeBytes: number): Buffer {
    const found = CLASSES.findIndex((classBytes) => classBytes >= sizeBytes)
    if (sizeBytes < SMALLEST_BYTES || found < 0) return Buffer.allocUnsafe(sizeBytes)
    // Prefer a larger free buffer to a new allocation, because long-lived new buffers can trigger a
    // full garbage collection.
    for (let at = found; at < CLASSES.length; at++) {
      const buffer = this.#free[at]!.pop()
      if (buffer === undefined) continue
      this.#freeBytes -= buffer.length
      return buffer
    }
    return Buffer.allocUnsafeSlow(CLASSES[found]!)
  }

  /** Records that `buffer` was sent in a message ending at stream position `endBytes`. */
  sent(buffer: Buffer, endBytes: number): void {
    assert(endBytes >= (this.#inFlight.at(-1)?.endBytes ?? 0), 'messages are sent in order')
    if (CLASSES.includes(buffer.length)) this.#inFlight.push({ buffer, endBytes })
  }

  /** Recycles the buffers of the first `bytes` of the stream, which the follower has processed. */
  onProcessed(bytes: number): void {
    let count = 0
    while (count < this.#inFlight.length && this.#inFlight[count]!.endBytes <= bytes) {
      this.#keep(this.#inFlight[count]!.buffer)
      count++
    }
    if (count > 0) this.#inFlight.splice(0, count)
  }

  #keep(buffer: Buffer): void {
    const found = CLASSES.indexOf(buffer.length)
    assert(found >= 0, 'a pooled buffer has a size class')
    if (this.#freeBytes + buffer.length > KEPT_BYTES_MAX) return
    this.#free[found]!.push(buffer)
    this.#freeBytes += buffer.length
  }
}

/** Smaller reads are repeated instead of cached. */
const SMALLEST_READ_BYTES = 8 * 1024

export interface RecentRecords {
  readonly offset: number
  readonly nextOffset: number
  readonly buffer: Buffer
  readonly start: number
  readonly end: number
}

/** The latest records read from each log, shared by the streams to all followers. */
export class RecentReads {
  readonly #byLog = new Map<PartitionLog, RecentRecords>()

  note(log: PartitionLog, records: RecentRecords): void {
    assert(records.nextOffset > records.offset, 'the range has records')
    assert(records.end <= records.buffer.length, 'the records are within the message')
    if (records.end - records.start >= SMALLEST_READ_BYTES) this.#byLog.set(log, records)
  }

  /** Returns cached records that start at `offset` and fit in `limitBytes`. */
  find(log: PartitionLog, offset: number, limitBytes: number): RecentRecords | undefined {
    const recent = this.#byLog.get(log)
    if (recent?.offset !== offset || recent.end - recent.start > limitBytes) return undefined
    return recent
  }

  clear(): void {
    this.#byLog.clear()
  }
}
