/**
 * Distinguishes corruption from a torn write after the recovery point. A torn write was never
 * acknowledged, so the log is truncated there. Corrupt records may have been acknowledged, and so
 * may the intact records after them, which a truncation would destroy.
 *
 * A device writes whole sectors, and a sector that was never written reads as zeros. If the invalid
 * bytes contain no such sector and valid data follows them, they were once written completely and
 * have been corrupted since. An unreadable block explains invalid bytes too, so zeros next to it
 * are taken to be the contents of records.
 */
import {
  batchSizeAt,
  leaderEpochAt,
  RECORDS_AT,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { readAround } from '../files/unreadable.ts'
import { resync } from '../segment/resync.ts'
import { type ScanEnd, scanSegment } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'

const SECTOR_BYTES = 512
const ZEROS = Buffer.alloc(SECTOR_BYTES)
/** A longer run of bad bytes is treated as torn. */
const BAD_BYTES_MAX = 64 * 1024 * 1024

/**
 * Whether the invalid bytes at which a scan stopped (`end`) are a torn write. Throws StorageError.
 */
export function isTornWrite(segment: Segment, end: ScanEnd): boolean {
  const next = resync(segment, end.position + 1, end.offset)
  const length = (next?.position ?? segment.acceptedBytes) - end.position
  if (length < RECORDS_AT || length > BAD_BYTES_MAX) return true
  const bytes = Buffer.alloc(length + RECORDS_AT)
  segment.file.read(bytes, 0, next === undefined ? length : bytes.length, end.position)
  // A corrupt epoch before this position makes all later batches look wrong.
  if (next !== undefined && leaderEpochAt(bytes, length) < end.epoch) return true
  if (next === undefined && segment.next === undefined) return true
  if (bytes.subarray(0, RECORDS_AT).equals(ZEROS.subarray(0, RECORDS_AT))) return true
  if (hasUnreadableBlock(segment, end.position, length)) return false
  if (next === undefined && batchSizeAt(bytes, 0) !== length) return true
  // Mutation test: corruption-is-torn-write
  return hasUnwrittenSector(bytes.subarray(0, length), end)
}

/**
 * Whether a scan stopped at a gap whose flag a power loss has undone, so that no later record was
 * acknowledged. Then the rest of the segment is valid with that flag, up to a torn write. After a
 * corrupt base offset or a misdirected write, the offsets return into the gap instead.
 */
export async function isUnflaggedGap(segment: Segment, end: ScanEnd): Promise<boolean> {
  const stop = await scanSegment(segment, { ...end, allowsGaps: true }, () => undefined)
  if (stop.position === end.position) return false
  const next = resync(segment, stop.position, end.offset)
  return (next === undefined || next.baseOffset >= stop.offset) && isTornWrite(segment, stop)
}

/** Whether a scan stopped at a real gap, because a later batch ends at the recovery point. */
export async function isDurableGap(
  segment: Segment,
  end: ScanEnd,
  point: number,
): Promise<boolean> {
  if (end.offset >= point) return false
  const start = { ...end, allowsGaps: true }
  const stop = await scanSegment(
    segment,
    start,
    (_buffer, _at, _end, _position, _base, last) => last + 1 >= point,
  )
  return stop.offset === point
}

function hasUnreadableBlock(segment: Segment, position: number, length: number): boolean {
  if (segment.unreadableTo <= position) return false
  let isUnreadable = false
  readAround(segment.file.use(), Buffer.allocUnsafe(length), position, () => {
    isUnreadable = true
  })
  return isUnreadable
}

function hasUnwrittenSector(bytes: Buffer, { position, offset }: ScanEnd): boolean {
  // A batch starts with its base offset, whose leading zero bytes do not indicate a torn write.
  const header = Buffer.alloc(12)
  writeInt64(header, 0, offset)
  const naturalZeros = header.findIndex((byte) => byte !== 0)
  for (let from = 0; from < bytes.length;) {
    const to = Math.min(bytes.length, from + SECTOR_BYTES - ((position + from) % SECTOR_BYTES))
    if (to > naturalZeros && bytes.subarray(from, to).equals(ZEROS.subarray(0, to - from))) {
      return true
    }
    from = to
  }
  return false
}
