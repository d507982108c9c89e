/** Kafka's topic settings. Each lists the broker settings that supply its default. */
import {
  bool,
  CLUSTER,
  double,
  int,
  LONG_MAX,
  list,
  long,
  type Setting,
  text,
} from './definition.ts'
import { SKIP_RANGES, skipRanges } from './skip-ranges.ts'
import { atLeast, between, listOf, oneOf, throttledReplicas } from './validators.ts'

const KAFKA_TOPIC_SETTINGS: readonly Setting[] = [
  list('cleanup.policy', 'delete', listOf(['compact', 'delete'], 'null', 'duplicates'), CLUSTER).is(
    'How old data is cleaned up. `delete` removes old segments, and `compact` keeps the ' +
      'latest record for each key. The two can be combined.',
    { synonyms: ['log.cleanup.policy'] },
  ),
  int('compression.gzip.level', -1, between(1, 9, -1), CLUSTER).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.gzip.level'] },
  ),
  int('compression.lz4.level', 9, between(1, 17), CLUSTER).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.lz4.level'] },
  ),
  text(
    'compression.type',
    'producer',
    oneOf('uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'),
    CLUSTER,
  ).is(
    'The compression codec of stored batches. `producer` keeps the codec that the producer used.',
    {
      synonyms: ['compression.type'],
    },
  ),
  int('compression.zstd.level', 3, between(-131_072, 22), CLUSTER).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.zstd.level'] },
  ),
  long('delete.retention.ms', 86_400_000, atLeast(0), CLUSTER).is(
    'How long tombstones remain readable in a compacted topic.',
    { synonyms: ['log.cleaner.delete.retention.ms'] },
  ),
  long('file.delete.delay.ms', 60_000, atLeast(0), CLUSTER).is(
    'How long the files of a deleted segment stay on disk.',
    { synonyms: ['log.segment.delete.delay.ms'] },
  ),
  long('flush.messages', LONG_MAX, atLeast(1), CLUSTER).is(
    'The number of unsynced records in a partition that triggers an fsync.',
    { synonyms: ['log.flush.interval.messages'] },
  ),
  long('flush.ms', LONG_MAX, atLeast(0), CLUSTER).is(
    'With `flush=interval`, the maximum time before a record is fsynced.',
    { synonyms: ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'] },
  ),
  list('follower.replication.throttled.replicas', '', throttledReplicas, CLUSTER).is(
    'The follower replicas whose catch-up traffic is limited by ' +
      '`follower.replication.throttled.rate`, as `partition:broker` pairs or `*` for all.',
  ),
  int('index.interval.bytes', 4096, atLeast(0), CLUSTER).is(
    'The approximate number of bytes of records between index entries.',
    { synonyms: ['log.index.interval.bytes'] },
  ),
  int('internal.segment.bytes', null, null, CLUSTER).hasNoEffect(
    'segment.bytes sets the segment size.',
    {
      isInternal: true,
    },
  ),
  list('leader.replication.throttled.replicas', '', throttledReplicas, CLUSTER).is(
    'The leader replicas whose traffic to lagging followers is limited by ' +
      '`leader.replication.throttled.rate`, as `partition:broker` pairs or `*` for all.',
  ),
  long('local.retention.bytes', -2, atLeast(-2), CLUSTER).is(
    'The local size of a tiered partition above which its oldest segments are kept only in the ' +
      'object store. -2 means the value of `retention.bytes`.',
    { synonyms: ['log.local.retention.bytes'] },
  ),
  long('local.retention.ms', -2, atLeast(-2), CLUSTER).is(
    'How long the records of a tiered topic stay on local disks too. -2 means the value of ' +
      '`retention.ms`.',
    { synonyms: ['log.local.retention.ms'] },
  ),
  long('max.compaction.lag.ms', LONG_MAX, atLeast(1), CLUSTER).is(
    'The maximum time before a record becomes eligible for compaction.',
    { synonyms: ['log.cleaner.max.compaction.lag.ms'] },
  ),
  int('max.message.bytes', 1_048_588, atLeast(0), CLUSTER).is(
    'The maximum size of a record batch, as the producer sends it.',
    { synonyms: ['message.max.bytes'] },
  ),
  long('message.timestamp.after.max.ms', 3_600_000, atLeast(0), CLUSTER).is(
    "How far in the future a record's timestamp can be before the record is rejected.",
    { synonyms: ['log.message.timestamp.after.max.ms'] },
  ),
  long('message.timestamp.before.max.ms', LONG_MAX, atLeast(0), CLUSTER).is(
    "How far in the past a record's timestamp can be before the record is rejected.",
    { synonyms: ['log.message.timestamp.before.max.ms'] },
  ),
  text('message.timestamp.type', 'CreateTime', oneOf('CreateTime', 'LogAppendTime'), CLUSTER).is(
    "Whether records keep the producer's timestamp (CreateTime) or get the time at which the " +
      'broker appends them (LogAppendTime).',
    { synonyms: ['log.message.timestamp.type'] },
  ),
  double('min.cleanable.dirty.ratio', 0.5, between(0, 1), CLUSTER).is(
    'The fraction of a log that must be uncompacted before compaction starts.',
    { synonyms: ['log.cleaner.min.cleanable.ratio'] },
  ),
  long('min.compaction.lag.ms', 0, atLeast(0), CLUSTER).is(
    'The minimum age of a record before compaction can remove it.',
    { synonyms: ['log.cleaner.min.compaction.lag.ms'] },
  ),
  int('min.insync.replicas', 2, atLeast(1), CLUSTER).is(
    'The minimum number of in-sync replicas for an `acks=all` write to be accepted. A topic ' +
      'with fewer replicas than this requires all of them.',
    {
      synonyms: ['min.insync.replicas'],
      deviation: {
        kafkaDefault: '1',
        reason: 'An acknowledged record should survive the loss of any one of three replicas.',
      },
    },
  ),
  bool('preallocate', false, null, CLUSTER).hasNoEffect('segment files are not preallocated.', {
    synonyms: ['log.preallocate'],
  }),
  bool('remote.log.copy.disable', false, null, CLUSTER).is(
    'Whether a tiered topic uploads no more records. Those in its tier stay readable.',
  ),
  bool('remote.log.delete.on.disable', false, null, CLUSTER).is(
    'Must be true to turn `remote.storage.enable` off, which deletes the records in the tier.',
  ),
  bool('remote.storage.enable', false, null, CLUSTER).is(
    'Whether the topic keeps old records in the object store ' +
      '([tiered storage](../operate/tiered-storage.md)).',
  ),
  long('retention.bytes', -1, null, CLUSTER).is(
    'The size of a partition above which its oldest segments are deleted. -1 means no limit.',
    { synonyms: ['log.retention.bytes'] },
  ),
  long('retention.ms', 604_800_000, atLeast(-1), CLUSTER).is(
    'How long records are kept before their segment is deleted. -1 means no limit.',
    {
      synonyms: [
        'log.retention.ms',
        { name: 'log.retention.minutes', times: 60_000 },
        { name: 'log.retention.hours', times: 3_600_000 },
      ],
    },
  ),
  int('segment.bytes', 1_073_741_824, atLeast(1_048_576), CLUSTER).is(
    'The maximum size of a segment file. The segment is rolled before it would exceed this size.',
    { synonyms: ['log.segment.bytes'] },
  ),
  int('segment.index.bytes', 10_485_760, atLeast(4), CLUSTER).is(
    "The maximum size of a segment's offset index. The segment is rolled when its index is full.",
    { synonyms: ['log.index.size.max.bytes'] },
  ),
  long('segment.jitter.ms', 0, atLeast(0), CLUSTER).is(
    'The maximum random time subtracted from `segment.ms`, so that partitions do not all roll ' +
      'together.',
    { synonyms: ['log.roll.jitter.ms', { name: 'log.roll.jitter.hours', times: 3_600_000 }] },
  ),
  long('segment.ms', 604_800_000, atLeast(1), CLUSTER).is(
    "The age of a segment's first record at which the segment is rolled.",
    { synonyms: ['log.roll.ms', { name: 'log.roll.hours', times: 3_600_000 }] },
  ),
  bool('unclean.leader.election.enable', false, null, CLUSTER).is(
    'Whether a replica that may be missing acknowledged records can be elected when no other ' +
      'replica is available.',
    { synonyms: ['unclean.leader.election.enable'] },
  ),
]

/** Confluent's broker takes the names of its serializers' classes. */
const STRATEGIES = ['', 'io.confluent.kafka.serializers.subject.'].flatMap((prefix) =>
  ['TopicName', 'RecordName', 'TopicRecordName'].map((name) => `${prefix}${name}Strategy`),
)

/** All topic settings: Kafka's and Odradek's own. */
export const TOPIC_SETTINGS: readonly Setting[] = [
  ...KAFKA_TOPIC_SETTINGS,
  ...['key', 'value'].map((part) =>
    bool(`confluent.${part}.schema.validation`, false, null, CLUSTER).is(
      `Whether the leader rejects a record unless its ${part} is null or has the ID of a schema ` +
        `in a subject that \`confluent.${part}.subject.name.strategy\` names.`,
    ),
  ),
  ...['key', 'value'].map((part) =>
    text(
      `confluent.${part}.subject.name.strategy`,
      STRATEGIES[0]!,
      oneOf(...STRATEGIES),
      CLUSTER,
    ).is(
      `How the subjects of the ${part}s are named: \`TOPIC-${part}\`, the record name, ` +
        'or `TOPIC-` and that name. With the last, the subjects have the ACLs of the topic.',
    ),
  ),
  bool('errors.deadletterqueue.group.enable', false, null, CLUSTER).is(
    'Whether share groups may use this topic as their dead-letter topic.',
  ),
  bool('queue.enable', false, null, CLUSTER).is(
    'Whether the topic is a job queue, so that retention keeps its records until a share group ' +
      'has started, and its leaders run delayed jobs. `odradek/queue` sets this unless it is ' +
      'false. Turning it off needs `queue.retention.hold.bytes=0`.',
  ),
  int('queue.max.indexed.jobs', 2_000_000, between(1, 50_000_000), CLUSTER).is(
    'The most unfinished jobs with a delay or an ID in one partition. Further ones are rejected.',
  ),
  long('queue.retention.hold.bytes', 10_737_418_240, atLeast(0), CLUSTER).is(
    'How many bytes of one partition are kept beyond the retention limits for unfinished jobs. ' +
      'Above that, the oldest segments are deleted.',
  ),
  list(SKIP_RANGES, '', skipRanges, CLUSTER).is(
    'Offset ranges that a replica drops if they are corrupt and no other replica has an intact ' +
      'copy. `odradek partition skip-corrupt` adds a range, and removes it once it is skipped.',
  ),
  text('flush', 'group', oneOf('group', 'interval', 'none'), CLUSTER).is(
    'When a record counts as written. With `group`, each replica must fsync it. With ' +
      '`interval` and `none`, the page cache is enough.',
    { synonyms: ['flush.policy'] },
  ),
].sort((one, other) => (one.name < other.name ? -1 : 1))
