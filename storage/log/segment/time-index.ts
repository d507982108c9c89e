/**
 * A segment's sparse time index, in Kafka's `.timeindex` format: an int64 timestamp and an int32
 * relative offset per entry. No record up to that offset has a larger timestamp, and the batch that
 * ends at that offset is the first one with that timestamp.
 *
 * Invariant: timestamps are strictly increasing, and offsets never decrease.
 */
import {
  readInt32,
  readInt64,
  safeTimestamp,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { type Field, IndexFile, type IndexFormat } from './index-file.ts'

export const TIME_INDEX: IndexFormat = { suffix: '.timeindex', entryBytes: 12, key: readInt64 }
export const TIME_ENTRY_OFFSET: Field = (bytes, at) => readInt32(bytes, at + 8)

export class TimeIndex extends IndexFile {
  timestampAt(entry: number): number {
    return safeTimestamp(this.read(entry, readInt64))
  }

  offsetAt(entry: number): number {
    return this.read(entry, TIME_ENTRY_OFFSET)
  }

  /** Does nothing unless `timestampMs` is above that of the last entry. */
  appendIfLater(timestampMs: number, relativeOffset: number): void {
    if (timestampMs <= this.keyMax) return
    // The last offset may come from a corrupt header.
    const least = this.unsavedCount === 0 ? 0 : this.offsetAt(this.count - 1)
    const at = this.grow()
    writeInt64(this.unsaved, at, timestampMs)
    writeInt32(this.unsaved, at + 8, Math.max(relativeOffset, least))
  }
}
