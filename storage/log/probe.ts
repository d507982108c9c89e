/** Counters for a node's logs. They are plain fields that the metrics endpoint reads. */
import { Histogram, SECONDS_BUCKETS } from '../../base/metrics.ts'
import type { DeletionReason } from './retention.ts'

export class LogProbe {
  appendedBytes = 0
  /** Frames that the journals made durable, each with one fsync, and their size. */
  journalCommits = 0
  journalBytes = 0
  journalCheckpoints = 0
  journalErrors = 0
  /** Journals that were corrupt or incomplete at startup. */
  journalLosses = 0
  rolledSegments = 0
  readonly deletedSegments: Record<DeletionReason, number> = {
    time: 0,
    size: 0,
    start_offset: 0,
    compaction: 0,
  }
  /** Bytes that recovery scanned after an unclean shutdown. */
  recoveredBytes = 0
  /** Reads that found corrupt bytes, which are never served. */
  corruptReads = 0
  /** Torn writes that recovery truncated past the recovery point. */
  truncatedTails = 0
  /** Corrupt ranges found while opening logs. They are kept but not served. */
  corruptSegments = 0
  /** Indexes, snapshots and checkpoints that were corrupt or missing and were rebuilt. */
  rebuiltIndexes = 0
  rebuiltSnapshots = 0
  rebuiltCheckpoints = 0
  /** Corrupt log directory checkpoints and topic IDs, which cannot be rebuilt. */
  corruptCheckpoints = 0
  /** Invalid index entries that lookups skipped. */
  distrustedIndexEntries = 0
  /** Logs taken offline by a failed write or fsync. */
  failedLogs = 0
  /** Appends rejected because the disk was full. */
  fullDiskRejections = 0
  /** Compaction passes that completed, and those that were aborted. */
  cleanings = 0
  abandonedCleanings = 0
  cleanedReadBytes = 0
  cleanedWrittenBytes = 0
  /** Records removed by compaction. */
  cleanedRecords = 0
  /** Gauge: the highest dirty ratio of any compacted log at the last check. */
  dirtiestRatio = 0
  /** Gauge: logs that compaction skips because of an error. */
  uncleanableLogs = 0
  openFiles = 0
  readonly syncSeconds = new Histogram(SECONDS_BUCKETS)
  readonly writeSeconds = new Histogram(SECONDS_BUCKETS)
  readonly cleaningSeconds = new Histogram(SECONDS_BUCKETS)
  readonly recoverySeconds = new Histogram(SECONDS_BUCKETS)
}
