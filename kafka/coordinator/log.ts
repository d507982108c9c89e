/**
 * The interface from a coordinator to the partition that holds its records. `node/` creates one for
 * each coordinator partition that this node leads, and tests use an in-memory version.
 *
 * Once `whenReplicated` has called back with 0, the records are never lost. Records that have only
 * been appended may or may not be visible to a later reader.
 */

export interface AppendResult {
  /** A Kafka error code, or 0 if the batch was appended (but not yet replicated). */
  readonly error: number
  /** Offset of the batch's last record, or -1 on error. */
  readonly lastOffset: number
}

export interface TableLoad {
  /** Returns false to cancel the load. */
  isWanted(): boolean
  replay(key: Buffer, value: Buffer | null): void
}

export interface LoadedRows {
  /** The offset from which the log must be replayed. */
  readonly endOffset: number
  readonly records: number
}

/**
 * A snapshot that holds the newest value of each key up to an offset, so that a coordinator does
 * not have to read its whole log.
 */
export interface LogTable {
  /**
   * Resolves to undefined if there is no valid table, in which case the caller must discard what
   * was replayed. Never rejects.
   */
  load(options: TableLoad): Promise<LoadedRows | undefined>
  /**
   * Discards the table. Called when compaction has removed records after the table's end, because
   * those records may have superseded its rows.
   */
  drop(): void
}

export interface CoordinatorLog {
  readonly leaderEpoch: number
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** Larger batches are rejected. */
  readonly maxBatchBytes: number
  /** If false, another coordinator may have taken over and this one's state may be stale. */
  readonly holdsLease: boolean
  /**
   * Returns 0, or the error that an append would get now: NOT_LEADER_OR_FOLLOWER,
   * NOT_ENOUGH_REPLICAS or KAFKA_STORAGE_ERROR.
   */
  appendError(): number
  /**
   * Appends one batch. The log assigns its offsets and epoch, and takes ownership of the buffer.
   */
  append(batch: Buffer): AppendResult
  /**
   * Calls back once, asynchronously: with 0 when the high watermark passes `lastOffset`, or with
   * NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR. There is no timeout. Callbacks for increasing
   * offsets run in order.
   */
  whenReplicated(lastOffset: number, callback: (error: number) => void): void
  /**
   * Reads whole batches, starting with the one that contains `offset`: at least one, and up to
   * about `limitBytes`. Returns an empty buffer at the end of the written data. Rejects on a read
   * error.
   */
  read(offset: number, limitBytes: number): Promise<Buffer>
  /**
   * Returns true if no record is stored or being written at or after `offset`. Compaction can
   * remove even the last records of a log.
   */
  isEmptyFrom(offset: number): boolean
  /** The offset of the producer's last transaction marker, or -1 if there is none. */
  lastMarkerOffset?(producerId: number): number
  /** Deletes the records before `offset`, which must be replicated. */
  deleteBefore?(offset: number): void
  /** A table from which a load may start. */
  readonly table?: LogTable
}
