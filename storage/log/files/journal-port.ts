/** The interface between a log and the journal of its log directory (journal.ts). */

/** A log, as the journal sees it. */
export interface JournaledLog {
  /** The name of the log's directory. */
  readonly name: string
  /** Waits for the log's entries in flight, then fsyncs the segments that rely on the journal. */
  syncJournaled(): Promise<void>
  /** Writes the log's deferred records to their segment. Throws StorageError. */
  storeDeferred(): void
}

/** New bytes of a segment. A log reuses this object, and has at most one entry in flight. */
export interface PendingEntry {
  readonly baseOffset: number
  readonly from: number
  readonly to: number
  /** Copies the bytes to `target`. Throws StorageError. */
  copyTo(target: Buffer, at: number): void
  /** If the entry is not durable, the log must fsync the segment itself. */
  onCommitted(isDurable: boolean): void
}

export interface JournalPort {
  /** The number of entries that are not durable yet. */
  readonly waitingLogs: number
  /**
   * Copies the entry into the journal, and calls `onCommitted` later. Returns false if the journal
   * declines it. Throws StorageError if the segment cannot be read.
   */
  append(log: JournaledLog, entry: PendingEntry): boolean
  /**
   * Asks whether the log may defer the write of `bytes` more to its segment. If so, the journal
   * keeps disk space for them until `endDeferral`, and calls `storeDeferred` if the log does not
   * write them.
   */
  defer(log: JournaledLog, bytes: number): boolean
  endDeferral(log: JournaledLog): void
  /** Gives up the disk space that is kept for deferred records, and has them written. */
  onFull(): void
  /**
   * Makes recovery skip a log's entries. The log must have fsynced its segments, unless it is being
   * removed, and must have no entry in flight. Rejects with StorageError, and may be repeated.
   */
  release(name: string): Promise<void>
}
