/**
 * The matches of an export, as they travel from the decoder process to the node. Serializing an
 * object for each of them would take longer than writing its line.
 */
import { TextBytes } from '../../base/text-bytes.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'
import { jsonLineWriter } from '../../libraries/client/record-json.ts'
import type { Job, JobResult, Match, PackedMatches } from './jobs.ts'

/** The offset, the timestamp, the size, the bytes that `lines` holds of it, and `Scanned`. */
const NUMBERS = 6

export class MatchPacker {
  readonly #numbers: number[] = []
  readonly #lines = new TextBytes()
  readonly #write: ReturnType<typeof jsonLineWriter>
  readonly #lineBytesMax: number

  /** Only the size of a longer line is kept. */
  constructor({ topic, partition }: Job, lineBytesMax: number) {
    this.#write = jsonLineWriter(topic, partition, false)
    this.#lineBytesMax = lineBytesMax
  }

  /** Returns the size of the record's line. */
  add(record: LogRecord, scannedRecords: number, scannedBytes: number): number {
    const lines = this.#lines
    const start = lines.sizeBytes
    this.#write(lines, record)
    const sizeBytes = lines.sizeBytes - start
    if (sizeBytes > this.#lineBytesMax) lines.sizeBytes = start
    this.#numbers.push(record.offset, record.timestampMs, sizeBytes, lines.sizeBytes - start)
    this.#numbers.push(scannedRecords, scannedBytes)
    return sizeBytes
  }

  take(): PackedMatches {
    return { numbers: new Float64Array(this.#numbers), lines: this.#lines.take() }
  }
}

/** Returns the matches of a job in any form. */
export function matchesOf({ matches, packed }: JobResult, partition: number): readonly Match[] {
  if (packed === undefined) return matches
  const { numbers, lines } = packed
  const unpacked: Match[] = []
  for (let at = 0, start = 0; at < numbers.length; at += NUMBERS) {
    const end = start + numbers[at + 3]!
    unpacked.push({
      partition,
      offset: numbers[at]!,
      timestampMs: numbers[at + 1]!,
      sizeBytes: numbers[at + 2]!,
      line: end > start ? lines.subarray(start, end) : undefined,
      scannedBefore: { scannedRecords: numbers[at + 4]!, scannedBytes: numbers[at + 5]! },
    })
    start = end
  }
  return unpacked
}
