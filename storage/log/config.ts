/** The log settings of one topic. The object is replaced as a whole and never mutated. */
import type { RecordFilter } from '../../base/wire/batch/batch-validation.ts'

export interface LogConfig {
  readonly segmentBytes: number
  readonly segmentMs: number
  /**
   * Maximum jitter subtracted from `segmentMs`, so that logs created together do not roll together.
   */
  readonly segmentJitterMs: number
  /** The segment rolls when its offset index or its time index reaches this size. */
  readonly segmentIndexBytes: number
  readonly indexIntervalBytes: number
  /** -1 means unlimited. */
  readonly retentionMs: number
  /** -1 means unlimited. */
  readonly retentionBytes: number
  readonly isCompacted: boolean
  readonly isDeleted: boolean
  readonly minCompactionLagMs: number
  readonly maxCompactionLagMs: number
  readonly deleteRetentionMs: number
  /** Transaction markers are kept for `deleteRetentionMs`, but at most for this long. */
  readonly markerRetentionMs: number
  readonly minCleanableDirtyRatio: number
  readonly maxMessageBytes: number
  readonly timestampType: 'CreateTime' | 'LogAppendTime'
  readonly timestampBeforeMaxMs: number
  readonly timestampAfterMaxMs: number
  readonly compressionType: 'producer' | 'uncompressed' | 'gzip' | 'snappy' | 'lz4' | 'zstd'
  readonly recordFilter?: RecordFilter
  readonly fileDeleteDelayMs: number
  /**
   * The fsync policy. 'group': the log's owner fsyncs before it acknowledges (group commit).
   * 'interval': fsync every `flushMs`. 'none': rely on write-back and background fsyncs.
   */
  readonly flush: 'group' | 'interval' | 'none'
  readonly flushMs: number
  /** Under every fsync policy, this many unsynced records start an fsync. */
  readonly flushMessages: number
  /** Set for a tiered topic, whose `retentionMs` and `retentionBytes` include its tier. */
  readonly tier?: TierConfig
}

/** The limits apply to the local log, and are at most those of the whole partition. */
export interface TierConfig extends Pick<LogConfig, 'retentionMs' | 'retentionBytes'> {
  readonly isCopyDisabled: boolean
}

const DAY_MS = 86_400_000

/** The topic and broker settings take their defaults from here. */
export const DEFAULT_LOG_CONFIG: LogConfig = {
  segmentBytes: 1_073_741_824,
  segmentMs: 7 * DAY_MS,
  segmentJitterMs: 0,
  segmentIndexBytes: 10_485_760,
  indexIntervalBytes: 4096,
  retentionMs: 7 * DAY_MS,
  retentionBytes: -1,
  isCompacted: false,
  isDeleted: true,
  minCompactionLagMs: 0,
  maxCompactionLagMs: Number.MAX_SAFE_INTEGER,
  deleteRetentionMs: 7 * DAY_MS,
  markerRetentionMs: DAY_MS,
  minCleanableDirtyRatio: 0.5,
  maxMessageBytes: 1_048_588,
  timestampType: 'CreateTime',
  timestampBeforeMaxMs: Number.MAX_SAFE_INTEGER,
  timestampAfterMaxMs: 3_600_000,
  compressionType: 'producer',
  fileDeleteDelayMs: 60_000,
  flush: 'group',
  flushMs: Number.MAX_SAFE_INTEGER,
  flushMessages: Number.MAX_SAFE_INTEGER,
}
