/**
 * Verifies the CRCs of consecutive batches in one pass, because a checksum call per small batch
 * costs more than its bytes do.
 *
 * Each batch's CRC starts from the same register value and covers everything after its CRC field.
 * That field is temporarily replaced with the four bytes that bring the register back to its
 * starting value, provided that the previous batch was intact. The CRC of the whole range then
 * equals the stored CRC of the last batch. A CRC is linear, so an error in any one batch is carried
 * to the end; the errors of several cancel out with a probability of 2^-32.
 */
import { crc32c, crc32cPortable, wordThatRestarts } from '../../crc32c.ts'
import {
  ATTRIBUTES_AT,
  BATCH_LENGTH_AT,
  CRC_AT,
  LOG_OVERHEAD_BYTES,
  RECORDS_AT,
} from './batch-layout.ts'

/** Longer ranges are verified in several passes. */
const BATCHES_PER_PASS = 1024
const storedCrcs = new Int32Array(BATCHES_PER_PASS)
const positions = new Uint32Array(BATCHES_PER_PASS)

/**
 * Whether all whole batches in buffer[start, end) match their CRCs. Anything from the first invalid
 * or incomplete length onwards is ignored. The buffer is unchanged when this returns.
 */
export function areCrcsValid(buffer: Buffer, start: number, end: number): boolean {
  const view = new DataView(buffer.buffer, buffer.byteOffset, buffer.length)
  for (let first = start; ;) {
    let at = first
    let count = 0
    let crc = 0
    while (count < BATCHES_PER_PASS && at + RECORDS_AT <= end) {
      const size = view.getInt32(at + BATCH_LENGTH_AT) + LOG_OVERHEAD_BYTES
      if (size < RECORDS_AT || at + size > end) break
      const word = wordThatRestarts(crc32cPortable(buffer, at, at + CRC_AT, crc))
      crc = view.getInt32(at + CRC_AT)
      storedCrcs[count] = crc
      positions[count++] = at + CRC_AT
      view.setInt32(at + CRC_AT, word, true)
      at += size
    }
    if (count === 0) return true
    const isValid = crc32c(buffer, first + ATTRIBUTES_AT, at) === crc >>> 0
    for (let i = 0; i < count; i++) view.setInt32(positions[i]!, storedCrcs[i]!)
    if (!isValid) return false
    first = at
  }
}
