/** Reads a partition to its end, skipping the batches that the node rejects as corrupt. */
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import { fetchFrame, parseFetchResponse, recordValues } from '../../tools/rig/frames.ts'
import { ask } from '../../tools/rig/wire.ts'

const FETCH_BYTES = 4 * 1024 * 1024

export interface ReadingOptions {
  readonly topic: string
  readonly partition: number
  /** Offset of the first batch. Every batch has `perBatch` records. */
  readonly start: number
  readonly end: number
  readonly perBatch: number
  /** Called for each record. `expected` is the offset that should come next. */
  readonly onRecord: (record: { offset: number; value: Buffer }, expected: number) => void
}

export interface Reading {
  /** Number of batches rejected as corrupt. */
  readonly rejected: number
  /**
   * Set if reading stopped early, because the node sent no response, an empty response, or an error
   * other than the one for corruption.
   */
  readonly stopped?: Stop
}

export interface Stop {
  readonly offset: number
  readonly reason: 'no response' | 'nothing' | number
  readonly highWatermark: number
}

/** Reads everything that the node on this port serves. */
export async function readAround(port: number, options: ReadingOptions): Promise<Reading> {
  const { start, end, perBatch, onRecord } = options
  const { frame, offsetPosition } = fetchFrame(options.topic, options.partition, FETCH_BYTES)
  let rejected = 0
  for (let offset = start; offset < end;) {
    frame.writeBigInt64BE(BigInt(offset), offsetPosition)
    // A broker that finds corruption partway through a large response closes the connection
    // (decision 15). The broker then knows which range is corrupt, so the retry gets a response.
    const response = (await ask(port, frame)) ?? (await ask(port, frame))
    if (response === undefined) {
      return { rejected, stopped: { offset, reason: 'no response', highWatermark: -1 } }
    }
    const { error, highWatermark, recordBytes, recordsPosition } = parseFetchResponse(response, 0)
    if (error === KAFKA_STORAGE_ERROR) {
      rejected++
      offset += perBatch - ((offset - start) % perBatch)
      continue
    }
    if (error !== 0) return { rejected, stopped: { offset, reason: error, highWatermark } }
    const before = offset
    for (const record of recordValues(response, recordsPosition, recordsPosition + recordBytes)) {
      if (record.offset < offset) continue
      onRecord(record, offset)
      offset = record.offset + 1
    }
    if (offset === before)
      return { rejected, stopped: { offset, reason: 'nothing', highWatermark } }
  }
  return { rejected }
}
