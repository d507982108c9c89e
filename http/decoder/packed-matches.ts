/**
 * The matches of an export, as they travel from the decoder process to the node. Serializing an
 * object for each of them would take longer than writing its line.
 */
import { TextBytes } from '../../base/text-bytes.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'
import { jsonLineMeasurer, jsonLineWriter } from '../../libraries/client/record-json.ts'
import type { Job, JobResult, Match, PackedMatches } from './jobs.ts'

/** The offset, the timestamp, the size, the bytes that `lines` holds of it, and `Scanned`. */
const NUMBERS = 6
const MATCH_BYTES = NUMBERS * Float64Array.BYTES_PER_ELEMENT

export class MatchPacker {
  readonly #numbers: number[] = []
  readonly #lines = new TextBytes()
  readonly #write: ReturnType<typeof jsonLineWriter>
  readonly #lineBytesMax: number

  /** Only the size of a longer line is kept. */
  constructor({ topic, partition }: Job, lineBytesMax: number) {
    this.#write =
      lineBytesMax === 0
        ? jsonLineMeasurer(topic, partition)
        : jsonLineWriter(topic, partition, false)
    this.#lineBytesMax = lineBytesMax
  }

  /** Returns the bytes that the match adds to the result. */
  add(record: LogRecord, scannedRecords: number, scannedBytes: number): number {
    const lines = this.#lines
    const start = lines.sizeBytes
    this.#write(lines, record)
    const sizeBytes = lines.sizeBytes - start
    if (sizeBytes > this.#lineBytesMax) lines.sizeBytes = start
    this.#numbers.push(record.offset, record.timestampMs, sizeBytes, lines.sizeBytes - start)
    this.#numbers.push(scannedRecords, scannedBytes)
    return MATCH_BYTES + lines.sizeBytes - start
  }

  take(): PackedMatches {
    return { numbers: new Float64Array(this.#numbers), lines: this.#lines.take() }
  }
}

/** The matches of one job. Packed ones become objects one at a time, which then die young. */
export class MatchQueue {
  first: Match | undefined
  /** Roughly the memory that the remaining matches hold. */
  sizeBytes = 0
  /** In reverse order. */
  readonly #matches: Match[]
  readonly #packed: PackedMatches | undefined
  readonly #partition: number
  #index = 0
  #lineStart = 0

  constructor(result: Pick<JobResult, 'matches' | 'packed'>, partition: number) {
    this.#matches = result.matches.toReversed()
    this.#packed = result.packed
    this.#partition = partition
    for (const { sizeBytes } of result.matches) this.sizeBytes += sizeBytes
    if (result.packed)
      this.sizeBytes += result.packed.numbers.byteLength + result.packed.lines.length
    this.first = this.#next()
  }

  shift(): Match | undefined {
    const { first } = this
    if (first === undefined) return undefined
    this.first = this.#next()
    // A packed result is freed only as a whole.
    if (this.first === undefined) this.sizeBytes = 0
    else if (this.#packed === undefined) this.sizeBytes -= first.sizeBytes
    return first
  }

  #next(): Match | undefined {
    if (this.#packed === undefined) return this.#matches.pop()
    const { numbers, lines } = this.#packed
    const at = NUMBERS * this.#index++
    if (at >= numbers.length) return undefined
    const start = this.#lineStart
    this.#lineStart += numbers[at + 3]!
    return {
      partition: this.#partition,
      offset: numbers[at]!,
      timestampMs: numbers[at + 1]!,
      sizeBytes: numbers[at + 2]!,
      line: this.#lineStart > start ? lines.subarray(start, this.#lineStart) : undefined,
      scannedBefore: { scannedRecords: numbers[at + 4]!, scannedBytes: numbers[at + 5]! },
    }
  }
}
