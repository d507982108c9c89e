/**
 * The layout of one log's table in the shared key-value store: a header, plus a row for each key
 * whose newest record is not a tombstone. Keys start with the log's name and a byte that is 0 for
 * the header and 1 for rows, so the header sorts first.
 *
 * Invariant: the header's checksums identify the exact set of rows that it was written with.
 */
import { assert } from '../../../base/assert.ts'
import { readInt64, writeInt64 } from '../../../base/bytes.ts'
import { crc32c } from '../../../base/crc32c.ts'

const HEADER = 0
const ROW = 1
const END = 2
const VERSION = 1
/** Version, two offsets, epoch, CRC, row count and two checksums. The topic ID follows. */
const HEADER_BYTES = 1 + 8 + 8 + 4 + 4 + 8 + 4 + 4
const OFFSET_BYTES = 8

export interface TableHeader {
  readonly topicId: string
  /** The log start offset when the table was created. Earlier records are not covered. */
  readonly startOffset: number
  /** The rows reflect all records below this offset. */
  readonly endOffset: number
  /** Leader epoch and CRC of the batch that ends at `endOffset`, used to detect a diverged log. */
  readonly epoch: number
  readonly crc: number
  readonly rows: RowSums
}

/**
 * An order-independent checksum of a set of rows. A corrupt store may hold rows that were never
 * added, so the count can even be negative.
 */
export class RowSums {
  count: number
  /** `first` sums the rows' CRCs, and `second` sums a non-linear mix of them. */
  first: number
  second: number

  constructor(count = 0, first = 0, second = 0) {
    this.count = count
    this.first = first
    this.second = second
  }

  /** `sign` is 1 to add a row and -1 to remove it. */
  add(key: Buffer, stored: Buffer, sign: 1 | -1): void {
    const crc = crc32c(stored, 0, stored.length, crc32c(key))
    const mixed = Math.imul(crc ^ (crc >>> 15), 0x2c1b3c6d)
    this.count += sign
    this.first = (this.first + sign * crc) >>> 0
    this.second = (this.second + sign * (mixed ^ (mixed >>> 12))) >>> 0
  }

  equals({ count, first, second }: RowSums): boolean {
    return this.count === count && this.first === first && this.second === second
  }
}

/** Returns the key range of a table's header and rows. `name` is the log's directory name. */
export function tableRange(name: string): { readonly from: Buffer; readonly to: Buffer } {
  return { from: keyIn(name, HEADER), to: keyIn(name, END) }
}

/** Returns the name of the log whose table contains this key. */
export function nameOfKey(key: Buffer): string {
  const end = key.findIndex((byte) => byte <= END)
  return key.toString('latin1', 0, end < 0 ? key.length : end)
}

export function headerKey(name: string): Buffer {
  return keyIn(name, HEADER)
}

export function rowKey(name: string, recordKey: Buffer): Buffer {
  return Buffer.concat([keyIn(name, ROW), recordKey])
}

export function recordKeyOf(name: string, key: Buffer): Buffer {
  assert(key[name.length] === ROW, 'expected a row key after the header')
  return key.subarray(name.length + 1)
}

/** A row is the record's offset followed by its value. */
export function encodeRow(offset: number, value: Buffer): Buffer {
  const stored = Buffer.allocUnsafe(OFFSET_BYTES + value.length)
  writeInt64(stored, offset, 0)
  value.copy(stored, OFFSET_BYTES)
  return stored
}

export function offsetOfRow(stored: Buffer): number {
  return readInt64(stored, 0)
}

export function valueOfRow(stored: Buffer): Buffer {
  return stored.subarray(OFFSET_BYTES)
}

export function encodeHeader(header: TableHeader): Buffer {
  const { topicId, startOffset, endOffset, epoch, crc, rows } = header
  const stored = Buffer.alloc(HEADER_BYTES + topicId.length)
  stored[0] = VERSION
  writeInt64(stored, startOffset, 1)
  writeInt64(stored, endOffset, 9)
  stored.writeInt32BE(epoch, 17)
  stored.writeUInt32BE(crc, 21)
  writeInt64(stored, rows.count, 25)
  stored.writeUInt32BE(rows.first, 33)
  stored.writeUInt32BE(rows.second, 37)
  stored.write(topicId, HEADER_BYTES, 'latin1')
  return stored
}

/** Returns undefined for another format version. The store has already verified the bytes. */
export function decodeHeader(stored: Buffer): TableHeader | undefined {
  if (stored[0] !== VERSION || stored.length < HEADER_BYTES) return undefined
  return {
    startOffset: readInt64(stored, 1),
    endOffset: readInt64(stored, 9),
    epoch: stored.readInt32BE(17),
    crc: stored.readUInt32BE(21),
    rows: new RowSums(readInt64(stored, 25), stored.readUInt32BE(33), stored.readUInt32BE(37)),
    topicId: stored.toString('latin1', HEADER_BYTES),
  }
}

function keyIn(name: string, part: number): Buffer {
  const key = Buffer.allocUnsafe(name.length + 1)
  key.write(name, 'latin1')
  key[name.length] = part
  return key
}
