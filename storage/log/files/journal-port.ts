/** The interface between a log and the journal of its log directory (journal.ts). */
import type { DiskFile } from '../../../base/disk.ts'

/** A log, as the journal sees it. */
export interface JournaledLog {
  /** The name of the log's directory. */
  readonly name: string
  /** Waits for the log's entries in flight, then fsyncs the segments that rely on the journal. */
  syncJournaled(): Promise<void>
}

export interface JournalPort {
  /** The number of entries that are not durable yet. */
  readonly waitingLogs: number
  /**
   * Copies the bytes [from, to) of a segment into the journal, and resolves with true once they are
   * durable. Returns undefined if the journal declines them, and resolves with false if it fails to
   * commit them. In both cases the log must fsync the segment itself. Throws StorageError if the
   * segment cannot be read.
   */
  append(
    log: JournaledLog,
    baseOffset: number,
    file: DiskFile,
    from: number,
    to: number,
  ): Promise<boolean> | undefined
  /**
   * Makes recovery skip a log's entries. The log must have fsynced its segments, unless it is being
   * removed, and must have no entry in flight. Rejects with StorageError, and may be repeated.
   */
  release(name: string): Promise<void>
}
