/** Broker settings for log storage, including the defaults for topics. */
import {
  bool,
  CLUSTER,
  double,
  FIXED,
  int,
  LONG_MAX,
  list,
  long,
  type Setting,
  text,
} from '../definition.ts'
import { anyList, atLeast, between, listOf, oneOf } from '../validators.ts'

export const LOG_SETTINGS: readonly Setting[] = [
  text(
    'compression.type',
    'producer',
    oneOf('uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'),
    CLUSTER,
  ).is(
    'The compression codec of stored batches. `producer` keeps the codec that the producer used.',
  ),
  long('log.cleaner.backoff.ms', 15_000, atLeast(0), CLUSTER).is(
    'How often the log cleaner checks for logs to compact. A change takes effect after a restart.',
  ),
  long('log.cleaner.dedupe.buffer.size', 134_217_728, null, CLUSTER).is(
    'The maximum memory for the key map of one compaction. A change takes effect after a restart.',
  ),
  long('log.cleaner.delete.retention.ms', 86_400_000, atLeast(0), CLUSTER).is(
    'How long tombstones remain readable in a compacted topic.',
  ),
  bool('log.cleaner.enable', true, null, FIXED).is(
    'Whether topics with `cleanup.policy=compact` are compacted.',
  ),
  long('log.cleaner.max.compaction.lag.ms', LONG_MAX, atLeast(1), CLUSTER).is(
    'The maximum time before a record becomes eligible for compaction.',
  ),
  double('log.cleaner.min.cleanable.ratio', 0.5, between(0, 1), CLUSTER).is(
    'The fraction of a log that must be uncompacted before compaction starts.',
  ),
  long('log.cleaner.min.compaction.lag.ms', 0, atLeast(0), CLUSTER).is(
    'The minimum age of a record before compaction can remove it.',
  ),
  list(
    'log.cleanup.policy',
    'delete',
    listOf(['compact', 'delete'], 'null', 'duplicates'),
    CLUSTER,
  ).is(
    'How old data is cleaned up. `delete` removes old segments, and `compact` keeps the ' +
      'latest record for each key. The two can be combined.',
  ),
  list('log.dir', '.odradek', anyList('null', 'empty', 'duplicates'), FIXED).is(
    'The data directory, if `log.dirs` is not set.',
    {
      deviation: {
        kafkaDefault: '/tmp/kafka-logs',
        reason: 'Data in /tmp may not survive a reboot.',
      },
    },
  ),
  list('log.dirs', null, anyList('empty', 'duplicates'), FIXED).is(
    'A comma-separated list of data directories. They receive new replicas in proportion ' +
      'to their free space.',
  ),
  long('log.flush.interval.messages', LONG_MAX, atLeast(1), CLUSTER).is(
    'The number of unsynced records in a partition that triggers an fsync.',
  ),
  long('log.flush.interval.ms', null, null, CLUSTER).is(
    'With `flush.policy=interval`, the maximum time before a record is fsynced. Defaults to ' +
      '`log.flush.scheduler.interval.ms`.',
  ),
  long('log.flush.scheduler.interval.ms', LONG_MAX, null, FIXED).is(
    'The flush interval to use if `log.flush.interval.ms` is not set.',
  ),
  int('log.index.interval.bytes', 4096, atLeast(0), CLUSTER).is(
    'The approximate number of bytes of records between index entries.',
  ),
  int('log.index.size.max.bytes', 10_485_760, atLeast(4), CLUSTER).is(
    "The maximum size of a segment's offset index. The segment is rolled when its index is full.",
  ),
  long('log.initial.task.delay.ms', 30_000, atLeast(0), FIXED).hasNoEffect(
    'background tasks start as soon as the node is running.',
    { isInternal: true },
  ),
  long('log.message.timestamp.after.max.ms', 3_600_000, atLeast(0), CLUSTER).is(
    "How far in the future a record's timestamp can be before the record is rejected.",
  ),
  long('log.message.timestamp.before.max.ms', LONG_MAX, atLeast(0), CLUSTER).is(
    "How far in the past a record's timestamp can be before the record is rejected.",
  ),
  text(
    'log.message.timestamp.type',
    'CreateTime',
    oneOf('CreateTime', 'LogAppendTime'),
    CLUSTER,
  ).is(
    "Whether records keep the producer's timestamp (CreateTime) or get the time at which the " +
      'broker appends them (LogAppendTime).',
  ),
  bool('log.preallocate', false, null, CLUSTER).hasNoEffect('segment files are not preallocated.'),
  long('log.retention.bytes', -1, null, CLUSTER).is(
    'The size of a partition above which its oldest segments are deleted. -1 means no limit.',
  ),
  long('log.retention.check.interval.ms', 300_000, atLeast(1), FIXED).is(
    'How often logs are checked for segments to delete.',
  ),
  int('log.retention.hours', 168, null, FIXED).is(
    'The retention time in hours, used if neither `log.retention.ms` nor ' +
      '`log.retention.minutes` is set.',
  ),
  int('log.retention.minutes', null, null, FIXED).is(
    'The retention time in minutes, used if `log.retention.ms` is not set.',
  ),
  long('log.retention.ms', null, null, CLUSTER).is(
    'How long records are kept before their segment is deleted. -1 means no limit. If not ' +
      'set, `log.retention.minutes` applies.',
  ),
  int('log.roll.hours', 168, atLeast(1), FIXED).is(
    'The segment roll time in hours, used if `log.roll.ms` is not set.',
  ),
  int('log.roll.jitter.hours', 0, atLeast(0), FIXED).is(
    'The segment roll jitter in hours, used if `log.roll.jitter.ms` is not set.',
  ),
  long('log.roll.jitter.ms', null, null, CLUSTER).is(
    'The maximum random time subtracted from `log.roll.ms`, so that partitions do not all ' +
      'roll together.',
  ),
  long('log.roll.ms', null, null, CLUSTER).is(
    "The age of a segment's first record at which the segment is rolled. If not set, " +
      '`log.roll.hours` applies.',
  ),
  int('log.segment.bytes', 1_073_741_824, atLeast(1_048_576), CLUSTER).is(
    'The maximum size of a segment file. The segment is rolled before it would exceed this size.',
  ),
  long('log.segment.delete.delay.ms', 60_000, atLeast(0), CLUSTER).is(
    'How long the files of a deleted segment stay on disk.',
  ),
  int('message.max.bytes', 1_048_588, atLeast(0), CLUSTER).is(
    'The maximum size of a record batch, as the producer sends it.',
  ),
  int('min.insync.replicas', 2, atLeast(1), CLUSTER).is(
    'The minimum number of in-sync replicas for an `acks=all` write to be accepted. A topic ' +
      'with fewer replicas than this requires all of them.',
    {
      deviation: {
        kafkaDefault: '1',
        reason: 'An acknowledged record should survive the loss of any one of three replicas.',
      },
    },
  ),
]
