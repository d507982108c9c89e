/**
 * A segment's sparse offset index, in Kafka's `.index` format. Each entry has the last offset of a
 * batch relative to the segment's base offset (int32), and the batch's position (int32).
 *
 * Invariant: offsets and positions are strictly increasing. An entry is only a hint, and is checked
 * against its batch before use.
 */
import { assert } from '../../../base/assert.ts'
import { readInt32, writeInt32 } from '../../../base/wire/batch/batch-layout.ts'

export const OFFSET_ENTRY_BYTES = 8
const FIRST_CAPACITY = 8

export class OffsetIndex {
  #offsets = new Int32Array(0)
  #positions = new Int32Array(0)
  #count = 0

  get count(): number {
    return this.#count
  }

  get memoryBytes(): number {
    return this.#offsets.byteLength + this.#positions.byteLength
  }

  offsetAt(entry: number): number {
    assert(entry >= 0 && entry < this.#count, 'the entry exists')
    return this.#offsets[entry]!
  }

  positionAt(entry: number): number {
    assert(entry >= 0 && entry < this.#count, 'the entry exists')
    return this.#positions[entry]!
  }

  /** `relativeOffset` is the last offset of the batch at `position`, minus the base offset. */
  append(relativeOffset: number, position: number): void {
    if (this.#count > 0) {
      assert(relativeOffset > this.#offsets[this.#count - 1]!, 'index offsets increase')
      assert(position > this.#positions[this.#count - 1]!, 'index positions increase')
    }
    if (this.#count === this.#offsets.length) this.#grow()
    this.#offsets[this.#count] = relativeOffset
    this.#positions[this.#count] = position
    this.#count++
  }

  /** The last entry at or below `relativeOffset`; -1 when there is none. */
  floor(relativeOffset: number): number {
    let low = 0
    let high = this.#count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#offsets[middle]! <= relativeOffset) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  /** The last entry at or below `position`; -1 when there is none. */
  floorOfPosition(position: number): number {
    let low = 0
    let high = this.#count
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#positions[middle]! <= position) low = middle + 1
      else high = middle
    }
    return low - 1
  }

  truncate(count: number): void {
    assert(count >= 0 && count <= this.#count, 'a truncation does not grow the index')
    this.#count = count
  }

  /** Encodes the entries starting at `from`. */
  encode(from: number): Buffer {
    const bytes = Buffer.allocUnsafe((this.#count - from) * OFFSET_ENTRY_BYTES)
    for (let entry = from, at = 0; entry < this.#count; entry++, at += OFFSET_ENTRY_BYTES) {
      writeInt32(bytes, at, this.#offsets[entry]!)
      writeInt32(bytes, at + 4, this.#positions[entry]!)
    }
    return bytes
  }

  /**
   * Decodes an index file, stopping at the first entry that is impossible for a segment of
   * `segmentBytes`.
   */
  static decode(bytes: Buffer, segmentBytes: number): OffsetIndex {
    const index = new OffsetIndex()
    const capacity = Math.floor(bytes.length / OFFSET_ENTRY_BYTES)
    index.#offsets = new Int32Array(capacity)
    index.#positions = new Int32Array(capacity)
    let lastOffset = -1
    let lastPosition = -1
    for (let entry = 0; entry < capacity; entry++) {
      const offset = readInt32(bytes, entry * OFFSET_ENTRY_BYTES)
      const position = readInt32(bytes, entry * OFFSET_ENTRY_BYTES + 4)
      if (offset <= lastOffset || position <= lastPosition || position >= segmentBytes) break
      index.#offsets[entry] = offset
      index.#positions[entry] = position
      index.#count++
      lastOffset = offset
      lastPosition = position
    }
    return index
  }

  #grow(): void {
    const capacity = Math.max(FIRST_CAPACITY, this.#offsets.length * 2)
    const offsets = new Int32Array(capacity)
    const positions = new Int32Array(capacity)
    offsets.set(this.#offsets)
    positions.set(this.#positions)
    this.#offsets = offsets
    this.#positions = positions
  }
}
