/**
 * The end of a log that only the journal has, because the disk was too full to replay it. The log
 * opens all the same, serves these records from memory, and rejects appends until the replay has
 * succeeded.
 */
import type { DeferredBytes, LogFile } from './shared-resources.ts'

export interface UnreplayedTail {
  /** The log's last segment, whose file ends where `bytes` begin. */
  readonly baseOffset: number
  readonly position: number
  readonly bytes: Buffer
  /** Replays the log's entries and releases them. Rejects with StorageError. */
  replay(): Promise<void>
}

/** Makes the reads of `file` include the tail. */
export function attachTail(file: LogFile, { position, bytes }: UnreplayedTail): void {
  const deferred: DeferredBytes = {
    storedBytes: position,
    copyBytes(target, start, length, from) {
      const at = Math.min(from - position, bytes.length)
      return bytes.copy(target, start, at, at + length)
    },
    store() {
      file.opened().write(bytes, 0, bytes.length, position)
      file.deferred = undefined
    },
  }
  file.deferred = deferred
}
