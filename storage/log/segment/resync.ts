/**
 * Finds the next intact batch after corrupt bytes. A plausible header proves nothing, so a
 * candidate is accepted only if its CRC is valid and its offsets fit the segment.
 */
import {
  baseOffsetAt,
  batchSizeAt,
  isCrcValid,
  lastOffsetDeltaAt,
  MAGIC,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import type { LogFile } from '../files/shared-resources.ts'

const CHUNK_BYTES = 65_536

export interface Bounds {
  readonly file: Pick<LogFile, 'read'>
  readonly acceptedBytes: number
  readonly nextOffset: number
}

export interface IntactBatch {
  readonly position: number
  readonly baseOffset: number
  readonly lastOffset: number
  readonly sizeBytes: number
}

/** Finds the first intact batch at or after `from` whose base offset is at least `leastOffset`. */
export function resync(bounds: Bounds, from: number, leastOffset: number): IntactBatch | undefined {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
  let start = from
  while (start + RECORDS_AT <= bounds.acceptedBytes) {
    const wanted = Math.min(CHUNK_BYTES, bounds.acceptedBytes - start)
    const length = bounds.file.read(chunk, 0, wanted, start)
    if (length < RECORDS_AT) return undefined
    const last = length - RECORDS_AT
    let at = chunk.indexOf(MAGIC, MAGIC_AT) - MAGIC_AT
    while (at >= 0 && at <= last) {
      const batch = intactAt(bounds, chunk, at, start + at, leastOffset)
      if (batch !== undefined) return batch
      at = chunk.indexOf(MAGIC, at + MAGIC_AT + 1) - MAGIC_AT
    }
    start += last + 1
  }
  return undefined
}

function intactAt(
  bounds: Bounds,
  chunk: Buffer,
  at: number,
  position: number,
  leastOffset: number,
): IntactBatch | undefined {
  const sizeBytes = batchSizeAt(chunk, at)
  if (sizeBytes < RECORDS_AT || position + sizeBytes > bounds.acceptedBytes) return undefined
  const baseOffset = baseOffsetAt(chunk, at)
  const lastOffset = baseOffset + lastOffsetDeltaAt(chunk, at)
  if (baseOffset < leastOffset || lastOffset < baseOffset) return undefined
  if (lastOffset >= bounds.nextOffset) return undefined
  const bytes = Buffer.allocUnsafe(sizeBytes)
  if (bounds.file.read(bytes, 0, sizeBytes, position) < sizeBytes) return undefined
  if (!isCrcValid(bytes, 0, sizeBytes)) return undefined
  return { position, baseOffset, lastOffset, sizeBytes }
}
