/**
 * A segment's sparse offset index, in Kafka's `.index` format. Each entry has the last offset of a
 * batch relative to the segment's base offset (int32), and the batch's position (int32).
 *
 * Invariant: offsets and positions are strictly increasing. An entry is only a hint, and is checked
 * against its batch before use.
 */
import { assert } from '../../../base/assert.ts'
import { readInt32, writeInt32 } from '../../../base/wire/batch/batch-layout.ts'
import { type Field, IndexFile, type IndexFormat } from './index-file.ts'

export const OFFSET_INDEX: IndexFormat = { suffix: '.index', entryBytes: 8, key: readInt32 }
const POSITION: Field = (bytes, at) => readInt32(bytes, at + 4)

export class OffsetIndex extends IndexFile {
  offsetAt(entry: number): number {
    return this.read(entry, readInt32)
  }

  positionAt(entry: number): number {
    return this.read(entry, POSITION)
  }

  /** `relativeOffset` is the last offset of the batch at `position`, minus the base offset. */
  append(relativeOffset: number, position: number): void {
    assert(this.unsavedCount === 0 || relativeOffset > this.keyMax, 'index offsets increase')
    const at = this.grow()
    writeInt32(this.unsaved, at, relativeOffset)
    writeInt32(this.unsaved, at + 4, position)
  }

  /** The last entry at or below `position`; -1 when there is none. */
  floorOfPosition(position: number): number {
    return this.floor(position, POSITION)
  }
}
