/** Broker settings for log storage. Most defaults for topics are in topic-settings.ts. */
import { bool, CLUSTER, FIXED, int, LONG_MAX, list, long, type Setting } from '../definition.ts'
import { anyList, atLeast } from '../validators.ts'

export const LOG_SETTINGS: readonly Setting[] = [
  long('log.cleaner.backoff.ms', 15_000, atLeast(0), CLUSTER).is(
    'How often the log cleaner checks for logs to compact. A change takes effect after a restart.',
  ),
  long('log.cleaner.dedupe.buffer.size', 134_217_728, null, CLUSTER).is(
    'The maximum memory for the key map of one compaction. A change takes effect after a restart.',
  ),
  bool('log.cleaner.enable', true, null, FIXED).is(
    'Whether topics with `cleanup.policy=compact` are compacted, and the finished jobs of a ' +
      'queue are removed from behind an unfinished one.',
  ),
  list('log.dir', '.odradek', anyList('null', 'empty', 'duplicates'), FIXED).is(
    'The data directory, if `log.dirs` is not set.',
    { kafkaDefault: '/tmp/kafka-logs' },
  ),
  list('log.dirs', null, anyList('empty', 'duplicates'), FIXED).is(
    'A comma-separated list of data directories. They receive new replicas in proportion ' +
      'to their free space.',
  ),
  long('log.flush.interval.ms', null, null, CLUSTER).is(
    'With `flush.policy=interval`, the maximum time before a record is fsynced. Defaults to ' +
      '`log.flush.scheduler.interval.ms`.',
  ),
  long('log.flush.scheduler.interval.ms', LONG_MAX, null, FIXED).is(
    'The flush interval to use if `log.flush.interval.ms` is not set.',
  ),
  long('log.initial.task.delay.ms', 30_000, atLeast(0), FIXED).hasNoEffect(
    'background tasks start as soon as the node is running.',
    { isInternal: true },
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
]
