/** The topic settings, and the broker settings that are defined with them. */
import type { Setting } from './definition.ts'
import { SKIP_RANGES, skipRanges } from './skip-ranges.ts'
import { bool, double, int, list, long, type TopicSetting, text } from './topic-definition.ts'
import { atLeast, between, listOf, oneOf, throttledReplicas } from './validators.ts'

export const SEGMENT_BYTES_MIN = 1_048_576

const KAFKA_TOPIC_SETTINGS: readonly TopicSetting[] = [
  list('cleanup.policy', 'delete', listOf(['compact', 'delete'], 'null', 'duplicates'), {
    level: 0,
    broker: 'log.cleanup.policy',
  }).is(
    'How old data is cleaned up. `delete` removes old segments, and `compact` keeps the ' +
      'latest record for each key. The two can be combined.',
  ),
  int('compression.gzip.level', -1, between(1, 9, -1), { level: 0 }).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.gzip.level'] },
  ),
  int('compression.lz4.level', 9, between(1, 17), { level: 0 }).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.lz4.level'] },
  ),
  text(
    'compression.type',
    { log: 'compressionType' },
    oneOf('uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'),
    { level: 0, broker: 'compression.type' },
  ).is(
    'The compression codec of stored batches. `producer` keeps the codec that the producer used.',
  ),
  int('compression.zstd.level', 3, between(-131_072, 22), { level: 0 }).hasNoEffect(
    "batches are recompressed at the codec's default level.",
    { synonyms: ['compression.zstd.level'] },
  ),
  long('delete.retention.ms', { log: 'deleteRetentionMs' }, atLeast(0), {
    level: 0,
    broker: 'log.cleaner.delete.retention.ms',
  }).is(
    'How long tombstones remain readable in a compacted topic. Transaction markers remain for ' +
      'one day, or for this time if it is set.',
    { kafkaDefault: '86400000' },
  ),
  long('file.delete.delay.ms', { log: 'fileDeleteDelayMs' }, atLeast(0), {
    level: 0,
    broker: 'log.segment.delete.delay.ms',
  }).is('How long the files of a deleted segment stay on disk.'),
  long('flush.messages', { log: 'flushMessages' }, atLeast(1), {
    level: 0,
    broker: 'log.flush.interval.messages',
  }).is('The number of unsynced records in a partition that triggers an fsync.'),
  long('flush.ms', { log: 'flushMs' }, atLeast(0), { level: 0 }).is(
    'With `flush=interval`, the maximum time before a record is fsynced.',
    { synonyms: ['log.flush.interval.ms', 'log.flush.scheduler.interval.ms'] },
  ),
  list('follower.replication.throttled.replicas', '', throttledReplicas, { level: 0 }).is(
    'The follower replicas whose catch-up traffic is limited by ' +
      '`follower.replication.throttled.rate`, as `partition:broker` pairs or `*` for all.',
  ),
  int('index.interval.bytes', { log: 'indexIntervalBytes' }, atLeast(0), {
    level: 0,
    broker: 'log.index.interval.bytes',
  }).is('The approximate number of bytes of records between index entries.'),
  int('internal.segment.bytes', null, null, { level: 0 }).hasNoEffect(
    'segment.bytes sets the segment size.',
    {
      isInternal: true,
    },
  ),
  list('leader.replication.throttled.replicas', '', throttledReplicas, { level: 0 }).is(
    'The leader replicas whose traffic to lagging followers is limited by ' +
      '`leader.replication.throttled.rate`, as `partition:broker` pairs or `*` for all.',
  ),
  long('local.retention.bytes', -2, atLeast(-2), {
    level: 0,
    broker: 'log.local.retention.bytes',
  }).is(
    'The local size of a tiered partition above which its oldest segments are kept only in the ' +
      'object store. -2 means the value of `retention.bytes`.',
  ),
  long('local.retention.ms', -2, atLeast(-2), { level: 0, broker: 'log.local.retention.ms' }).is(
    'How long the records of a tiered topic stay on local disks too. -2 means the value of ' +
      '`retention.ms`.',
  ),
  long('max.compaction.lag.ms', { log: 'maxCompactionLagMs' }, atLeast(1), {
    level: 0,
    broker: 'log.cleaner.max.compaction.lag.ms',
  }).is('The maximum time before a record becomes eligible for compaction.'),
  int('max.message.bytes', { log: 'maxMessageBytes' }, atLeast(0), {
    level: 0,
    broker: 'message.max.bytes',
  }).is('The maximum size of a record batch, as the producer sends it.'),
  long('message.timestamp.after.max.ms', { log: 'timestampAfterMaxMs' }, atLeast(0), {
    level: 0,
    broker: 'log.message.timestamp.after.max.ms',
  }).is("How far in the future a record's timestamp can be before the record is rejected."),
  long('message.timestamp.before.max.ms', { log: 'timestampBeforeMaxMs' }, atLeast(0), {
    level: 0,
    broker: 'log.message.timestamp.before.max.ms',
  }).is("How far in the past a record's timestamp can be before the record is rejected."),
  text('message.timestamp.type', { log: 'timestampType' }, oneOf('CreateTime', 'LogAppendTime'), {
    level: 0,
    broker: 'log.message.timestamp.type',
  }).is(
    "Whether records keep the producer's timestamp (CreateTime) or get the time at which the " +
      'broker appends them (LogAppendTime).',
  ),
  double('min.cleanable.dirty.ratio', { log: 'minCleanableDirtyRatio' }, between(0, 1), {
    level: 0,
    broker: 'log.cleaner.min.cleanable.ratio',
  }).is('The fraction of a log that must be uncompacted before compaction starts.'),
  long('min.compaction.lag.ms', { log: 'minCompactionLagMs' }, atLeast(0), {
    level: 0,
    broker: 'log.cleaner.min.compaction.lag.ms',
  }).is('The minimum age of a record before compaction can remove it.'),
  int('min.insync.replicas', 2, atLeast(1), { level: 0, broker: 'min.insync.replicas' }).is(
    'The minimum number of in-sync replicas for an `acks=all` write to be accepted. A topic ' +
      'with fewer replicas than this requires all of them.',
    { kafkaDefault: '1' },
  ),
  bool('preallocate', false, null, { level: 0, broker: 'log.preallocate' }).hasNoEffect(
    'segment files are not preallocated.',
  ),
  long('remote.copy.lag.bytes', -1, atLeast(-1), {
    level: 0,
    broker: 'log.remote.copy.lag.bytes',
  }).hasNoEffect('uploads to the tier are not postponed.'),
  long('remote.copy.lag.ms', 0, atLeast(-1), {
    level: 0,
    broker: 'log.remote.copy.lag.ms',
  }).hasNoEffect('uploads to the tier are not postponed.'),
  int('max.decompressed.message.bytes', 2_147_483_639, between(1, 2_147_483_639), {
    level: 0,
    broker: 'max.decompressed.message.bytes',
  }).hasNoEffect(
    'a record has no limit of its own; its batch may ' +
      'decompress to 32 MiB plus twice `max.message.bytes`.',
  ),
  bool('remote.log.copy.disable', false, null, { level: 0 }).is(
    'Whether a tiered topic stops uploading records. Uploaded records stay readable.',
  ),
  bool('remote.log.delete.on.disable', false, null, { level: 0 }).is(
    'Must be true to turn `remote.storage.enable` off, which deletes the records in the tier.',
  ),
  bool('remote.storage.enable', false, null, { level: 0 }).is(
    'Whether the topic keeps old records in the object store ' +
      '([tiered storage](../operate/tiered-storage.md)).',
  ),
  long('retention.bytes', { log: 'retentionBytes' }, null, {
    level: 0,
    broker: 'log.retention.bytes',
  }).is('The size of a partition above which its oldest segments are deleted. -1 means no limit.'),
  long('retention.ms', { log: 'retentionMs' }, atLeast(-1), { level: 0 }).is(
    'How long a record is kept after its append, or after its timestamp if that is later. -1 ' +
      'means no limit.',
    {
      synonyms: [
        'log.retention.ms',
        { name: 'log.retention.minutes', times: 60_000 },
        { name: 'log.retention.hours', times: 3_600_000 },
      ],
    },
  ),
  int('segment.bytes', { log: 'segmentBytes' }, atLeast(SEGMENT_BYTES_MIN), {
    level: 0,
    broker: 'log.segment.bytes',
  }).is(
    'The maximum size of a segment file. The segment is rolled before it would exceed this size.',
  ),
  int('segment.index.bytes', { log: 'segmentIndexBytes' }, atLeast(4), {
    level: 0,
    broker: 'log.index.size.max.bytes',
  }).is(
    "The maximum size of a segment's offset index. The segment is rolled when its index is full.",
  ),
  long('segment.jitter.ms', { log: 'segmentJitterMs' }, atLeast(0), { level: 0 }).is(
    'The maximum random time subtracted from `segment.ms`, so that partitions do not all roll ' +
      'together.',
    { synonyms: ['log.roll.jitter.ms', { name: 'log.roll.jitter.hours', times: 3_600_000 }] },
  ),
  long('segment.ms', { log: 'segmentMs' }, atLeast(1), { level: 0 }).is(
    "The age of a segment's first record at which the segment is rolled.",
    { synonyms: ['log.roll.ms', { name: 'log.roll.hours', times: 3_600_000 }] },
  ),
  bool('unclean.leader.election.enable', false, null, {
    level: 0,
    broker: 'unclean.leader.election.enable',
  }).is(
    'Whether a replica that may be missing acknowledged records can be elected when no other ' +
      'replica is available.',
  ),
]

/** Confluent's broker takes the names of its serializers' classes. */
const STRATEGIES = ['', 'io.confluent.kafka.serializers.subject.'].flatMap((prefix) =>
  ['TopicName', 'RecordName', 'TopicRecordName'].map((name) => `${prefix}${name}Strategy`),
)

/** All topic settings: Kafka's and Odradek's own. */
export const TOPIC_SETTINGS: readonly TopicSetting[] = [
  ...KAFKA_TOPIC_SETTINGS,
  ...['key', 'value'].map((part) =>
    bool(`confluent.${part}.schema.validation`, false, null, { level: 0 }).is(
      `Whether the leader rejects a record unless its ${part} is null or has the ID of a schema ` +
        `in a subject that \`confluent.${part}.subject.name.strategy\` names.`,
    ),
  ),
  ...['key', 'value'].map((part) =>
    text(`confluent.${part}.subject.name.strategy`, STRATEGIES[0]!, oneOf(...STRATEGIES), {
      level: 0,
    }).is(
      `How the subjects of the ${part}s are named: \`TOPIC-${part}\`, the record name, ` +
        'or `TOPIC-` and that name. With the last, the subjects have the ACLs of the topic.',
    ),
  ),
  bool('errors.deadletterqueue.group.enable', false, null, { level: 0 }).is(
    'Whether share groups may use this topic as their dead-letter topic. Retention then keeps ' +
      'the dead letters of job queues until they are replayed or discarded. ' +
      'Turning it off needs `queue.retention.hold.bytes=0`.',
  ),
  bool('queue.enable', false, null, { level: 0 }).is(
    'Whether the topic is a job queue, so that retention keeps its records until a share group ' +
      'has started, and its leaders run delayed jobs. `odradek/queue` needs it, and sets it if ' +
      'the topic has no value and the ACLs allow that. ' +
      'Turning it off needs `queue.retention.hold.bytes=0`.',
  ),
  int('queue.max.indexed.jobs', 2_000_000, between(1, 50_000_000), { level: 0 }).is(
    'The maximum number of kept outcomes and of unfinished jobs with a delay or an ID that one ' +
      'partition accepts.',
  ),
  long('queue.retention.hold.bytes', 10_737_418_240, atLeast(0), { level: 0 }).is(
    'How many bytes of unfinished or failed jobs a partition keeps beyond the retention limits ' +
      'before it rejects new ones.',
  ),
  list(SKIP_RANGES, '', skipRanges, { level: 0 }).is(
    'Offset ranges that a replica drops if they are corrupt and no other replica has an intact ' +
      'copy. `odradek partition skip-corrupt` adds a range, and removes it once it is skipped.',
  ),
  text('flush', { log: 'flush' }, oneOf('group', 'interval', 'none'), {
    level: 0,
    broker: 'flush.policy',
  }).is(
    'When a record counts as written. With `group`, each replica must fsync it, and ' +
      'concurrent writes share one fsync (group commit). With `interval` and `none`, the page ' +
      'cache is enough.',
  ),
].sort((one, other) => (one.name < other.name ? -1 : 1))

/** The broker settings that differ from a topic setting only in their name. */
export const TOPIC_DEFAULT_SETTINGS: readonly Setting[] = TOPIC_SETTINGS.flatMap((setting) =>
  setting.broker === undefined ? [] : [{ ...setting, name: setting.broker, synonyms: [] }],
)

const GATED = TOPIC_SETTINGS.filter(({ level }) => level > 0)

/** Returns the level of `odradek.version` that storing a value needs. Deleting one needs none. */
export function levelOfTopicSetting(name: string, value: string | null): number {
  if (value === null) return 0
  return GATED.find((one) => one.name === name || one.broker === name)?.level ?? 0
}
