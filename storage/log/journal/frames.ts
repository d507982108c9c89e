/**
 * The format of a journal file (docs/internals/log-format.md). A file holds one generation: a
 * sequence of frames, each written with one system call and made durable by one fsync. Frames start
 * at sector boundaries, and the last one is followed by an end marker, which the next frame
 * overwrites.
 *
 * A file may be reused before it is cleared. Every header repeats the generation's random salt, so
 * neither an earlier generation nor the content of a record can pass for a frame.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { DiskFile } from '../../../base/disk.ts'
import { writeInt32, writeInt64 } from '../../../base/wire/batch/batch-layout.ts'
import type { PendingEntry } from '../files/journal-port.ts'

export const SECTOR_BYTES = 512
export const SALT_BYTES = 8
/** Unused space is filled with this byte, so that it differs from a sector that was zeroed. */
export const FILL = 0xa5

const CRC_AT = 8
const POSITION_AT = 12
const SEQUENCE_AT = 16
/** The size of the frame's body, which is zero in an end marker. */
const BODY_BYTES_AT = 20
const BODY_CRC_AT = 24
/** The checksum of the sector that the frame's end marker overwrites. */
const OVERWRITTEN_CRC_AT = 28
/**
 * A Bloom filter of the logs that have entries in the frame. If the body is unreadable, the filter
 * shows which logs may have lost records.
 */
const FILTER_AT = 32
const FILTER_BYTES = 128
const HEADER_BYTES = FILTER_AT + FILTER_BYTES

const ENTRY_WRITER_AT = 0
const ENTRY_BASE_OFFSET_AT = 4
const ENTRY_POSITION_AT = 12
const ENTRY_LENGTH_AT = 16
const ENTRY_NAME_BYTES_AT = 20
const ENTRY_NAME_AT = 22

const FIRST_BUFFER_BYTES = 16_384

/**
 * Identifies a log in its journal entries. A log gets a new writer ID after each release (see
 * `JournalPort.release`).
 */
export interface Writer {
  readonly id: number
  /** The name of the log's directory. */
  readonly name: Buffer
  readonly filterBit: number
}

/** Bytes that were appended to a segment file. */
export interface Entry {
  readonly writerId: number
  readonly name: string
  readonly baseOffset: number
  readonly position: number
  readonly bytes: Buffer
}

export function filterBitOf(name: Buffer): number {
  return crc32c(name, 0, name.length) % (FILTER_BYTES * 8)
}

const aligned = (bytes: number): number => Math.ceil(bytes / SECTOR_BYTES) * SECTOR_BYTES

/** Collects the entries of one frame in a reusable buffer. */
export class FrameBuilder {
  buffer = Buffer.alloc(FIRST_BUFFER_BYTES)
  #end = HEADER_BYTES

  /** The space that the frame takes in the file, without the end marker. */
  get frameBytes(): number {
    return aligned(this.#end)
  }

  /** If this throws StorageError, nothing is added. */
  add(writer: Writer, entry: PendingEntry): void {
    const { name } = writer
    const at = this.#end
    const length = entry.to - entry.from
    const bytesAt = at + ENTRY_NAME_AT + name.length
    const buffer = this.#reserve(aligned(bytesAt + length) + SECTOR_BYTES)
    entry.copyTo(buffer, bytesAt)
    writeInt32(buffer, at + ENTRY_WRITER_AT, writer.id)
    writeInt64(buffer, at + ENTRY_BASE_OFFSET_AT, entry.baseOffset)
    writeInt32(buffer, at + ENTRY_POSITION_AT, entry.from)
    writeInt32(buffer, at + ENTRY_LENGTH_AT, length)
    buffer.writeUInt16BE(name.length, at + ENTRY_NAME_BYTES_AT)
    for (let i = 0; i < name.length; i++) buffer[at + ENTRY_NAME_AT + i] = name[i]!
    buffer[FILTER_AT + (writer.filterBit >> 3)]! |= 1 << (writer.filterBit & 7)
    this.#end = bytesAt + length
  }

  #reserve(bytes: number): Buffer {
    if (bytes > this.buffer.length) {
      const larger = Buffer.alloc(Math.max(bytes, 2 * this.buffer.length))
      this.buffer.copy(larger, 0, 0, this.#end)
      this.buffer = larger
    }
    return this.buffer
  }

  /** Completes the frame and its end marker, and returns their length in `buffer`. */
  seal(file: DiskFile, salt: Buffer, position: number, sequence: number): number {
    const { buffer, frameBytes } = this
    file.read(buffer, frameBytes, SECTOR_BYTES, position + frameBytes)
    buffer.writeUInt32BE(crc32c(buffer, frameBytes, frameBytes + SECTOR_BYTES), OVERWRITTEN_CRC_AT)
    buffer.writeUInt32BE(this.#end - HEADER_BYTES, BODY_BYTES_AT)
    buffer.writeUInt32BE(crc32c(buffer, HEADER_BYTES, this.#end), BODY_CRC_AT)
    sealHeader(buffer, 0, salt, position, sequence)
    buffer.fill(FILL, this.#end, frameBytes)
    writeEndMarker(buffer, frameBytes, salt, position + frameBytes, sequence + 1)
    return frameBytes + SECTOR_BYTES
  }

  reset(): void {
    this.buffer.fill(0, 0, HEADER_BYTES)
    this.#end = HEADER_BYTES
  }
}

/** Writes an end marker: a sector which shows that frame `sequence` has not been written. */
export function writeEndMarker(
  target: Buffer,
  at: number,
  salt: Buffer,
  position: number,
  sequence: number,
): void {
  target.fill(0, at, at + HEADER_BYTES).fill(FILL, at + HEADER_BYTES, at + SECTOR_BYTES)
  sealHeader(target, at, salt, position, sequence)
}

function sealHeader(
  target: Buffer,
  at: number,
  salt: Buffer,
  position: number,
  sequence: number,
): void {
  target.set(salt, at)
  target.writeUInt32BE(position, at + POSITION_AT)
  target.writeUInt32BE(sequence, at + SEQUENCE_AT)
  target.writeUInt32BE(crc32c(target, at + POSITION_AT, at + HEADER_BYTES), at + CRC_AT)
}

/** The entries read from the journal files, and the logs that may have lost entries. */
export class Contents {
  readonly entries: Entry[] = []
  /** Frames are missing, so any log may have lost entries. */
  isIncomplete = false
  /** A frame that is not the last one is unreadable, which a torn write cannot explain. */
  isCorrupt = false
  readonly #lost = Buffer.alloc(FILTER_BYTES)

  mayHaveLost(name: string): boolean {
    const bit = filterBitOf(Buffer.from(name))
    return this.isIncomplete || (this.#lost[bit >> 3]! & (1 << (bit & 7))) !== 0
  }

  /**
   * Adds the intact frames of a file, and returns the size of the part that is in use. Generations
   * must be read in order. The default salt is that of the file's first sector.
   */
  read(file: Buffer, hexSalt = file.toString('hex', 0, SALT_BYTES)): number {
    const salt = Buffer.from(hexSalt, 'hex')
    let sequence = 0
    let end = 0
    let isLastUnreadable = false
    let overwrittenCrc = -1
    const markers: number[] = []
    for (let at = 0; at + SECTOR_BYTES <= file.length; at += SECTOR_BYTES) {
      if (!isHeader(file, at, salt)) continue
      const bodyBytes = file.readUInt32BE(at + BODY_BYTES_AT)
      if (bodyBytes === 0) {
        markers.push(at)
        continue
      }
      if (file.readUInt32BE(at + SEQUENCE_AT) !== sequence) this.isIncomplete = true
      if (isLastUnreadable) this.isCorrupt = true
      isLastUnreadable = !this.#readBody(file, at, bodyBytes)
      sequence = file.readUInt32BE(at + SEQUENCE_AT) + 1
      overwrittenCrc = file.readUInt32BE(at + OVERWRITTEN_CRC_AT)
      end = at + aligned(HEADER_BYTES + bodyBytes)
    }
    if (markers.includes(end)) return end + SECTOR_BYTES
    // The end marker is missing. A torn write explains that only if the marker's sector still has
    // its old content and no marker follows it. Otherwise the sector may have been the header of
    // another frame, which is now lost.
    const isTorn =
      end + SECTOR_BYTES <= file.length &&
      crc32c(file, end, end + SECTOR_BYTES) === overwrittenCrc &&
      markers.every((at) => at < end)
    if (!isTorn) this.isIncomplete = true
    return isTorn ? end + SECTOR_BYTES : file.length
  }

  #readBody(file: Buffer, frameAt: number, bodyBytes: number): boolean {
    let at = frameAt + HEADER_BYTES
    const end = at + bodyBytes
    if (end > file.length || crc32c(file, at, end) !== file.readUInt32BE(frameAt + BODY_CRC_AT)) {
      for (let i = 0; i < FILTER_BYTES; i++) this.#lost[i]! |= file[frameAt + FILTER_AT + i]!
      return false
    }
    while (at < end) {
      const bytesAt = at + ENTRY_NAME_AT + file.readUInt16BE(at + ENTRY_NAME_BYTES_AT)
      const next = bytesAt + file.readUInt32BE(at + ENTRY_LENGTH_AT)
      this.entries.push({
        writerId: file.readUInt32BE(at + ENTRY_WRITER_AT),
        name: file.toString('utf8', at + ENTRY_NAME_AT, bytesAt),
        baseOffset: Number(file.readBigUInt64BE(at + ENTRY_BASE_OFFSET_AT)),
        position: file.readUInt32BE(at + ENTRY_POSITION_AT),
        bytes: file.subarray(bytesAt, next),
      })
      at = next
    }
    return true
  }
}

function isHeader(file: Buffer, at: number, salt: Buffer): boolean {
  return (
    salt.compare(file, at, at + SALT_BYTES) === 0 &&
    file.readUInt32BE(at + POSITION_AT) === at &&
    file.readUInt32BE(at + CRC_AT) === crc32c(file, at + POSITION_AT, at + HEADER_BYTES)
  )
}
