/** Per-group settings. Their defaults come from the corresponding broker settings. */
import {
  bool,
  CLUSTER,
  int,
  list,
  long,
  type Setting,
  text,
  type UndocumentedSetting,
} from './definition.ts'
import {
  atLeast,
  between,
  deadLetterTopic,
  oneOf,
  shareOffsetReset,
  shareTopics,
} from './validators.ts'

export const MAX_WAIT = 'lag.max.wait.ms'
/** A minute more than Kafka's default `max.poll.interval.ms`, which one batch may take. */
export const MAX_WAIT_DEFAULT_MS = 360_000

/** Each has a broker setting that differs only in the prefix `group.` of its name. */
function withoutEffect(
  reason: string,
  isInternal: boolean,
  settings: UndocumentedSetting[],
): Setting[] {
  return settings
    .map((one) => one.hasNoEffect(reason))
    .map((one) => ({ ...one, isInternal, synonyms: [{ name: `group.${one.name}`, times: 1 }] }))
}

const NO_STREAMS = 'streams groups are not supported.'

export const GROUP_SETTINGS: readonly Setting[] = [
  int('consumer.assignment.interval.ms', 1000, atLeast(0), CLUSTER).is(
    'The minimum time between two runs of the assignor of a consumer group.',
    { synonyms: ['group.consumer.assignment.interval.ms'] },
  ),
  int('consumer.heartbeat.interval.ms', 5000, atLeast(1), CLUSTER).is(
    'The heartbeat interval of the members of a stable consumer group.',
    { synonyms: ['group.consumer.heartbeat.interval.ms'] },
  ),
  int('consumer.session.timeout.ms', 45_000, atLeast(1), CLUSTER).is(
    'How long a member of a consumer group can go without a heartbeat before it is removed.',
    { synonyms: ['group.consumer.session.timeout.ms'] },
  ),
  bool('errors.deadletterqueue.copy.record.enable', false, null, CLUSTER).is(
    'Whether a dead-letter record includes the key, value and headers of the original record.',
  ),
  text('errors.deadletterqueue.topic.name', '', deadLetterTopic, CLUSTER).is(
    'The topic to which a share group writes the records that are rejected or reach the ' +
      'delivery limit. If it is empty, such records are only archived.',
  ),
  text('expired.offset.reset', 'earliest', oneOf('earliest', 'none'), CLUSTER).is(
    'The offset that a consumer gets if the records at its committed offset have been deleted: ' +
      'the log start offset, or with `none` the committed one, so `auto.offset.reset` applies.',
    { synonyms: ['group.expired.offset.reset'] },
  ),
  long(MAX_WAIT, MAX_WAIT_DEFAULT_MS, atLeast(-1), CLUSTER).is(
    'How long records may wait for the group before a finding reports it, or -1 if neither ' +
      'their wait nor their deletion matters. It does not affect delivery or retention. ' +
      'If it is set for a name that ends in `*`, it applies to all groups with that prefix.',
  ),
  int('share.assignment.interval.ms', 1000, atLeast(0), CLUSTER).hasNoEffect(
    'the assignment of a share group is computed as soon as it is needed.',
    { synonyms: ['group.share.assignment.interval.ms'] },
  ),
  text('share.auto.offset.reset', 'latest', shareOffsetReset, CLUSTER).is(
    'Where a share group starts in a partition for which it has no start offset yet.',
  ),
  int('share.delivery.count.limit', 5, atLeast(2), CLUSTER).is(
    'The maximum number of times that a record is delivered before it is archived. If it is not ' +
      'set and the group has no dead-letter topic, further deliveries follow with a backoff.',
    { synonyms: ['group.share.delivery.count.limit'] },
  ),
  int('share.delivery.delay.ms', 0, atLeast(0), CLUSTER).is(
    'How long after the largest timestamp of its batch a record is first delivered.',
  ),
  int('share.heartbeat.interval.ms', 5000, atLeast(1), CLUSTER).is(
    'The interval at which the members of a share group send heartbeats.',
    { synonyms: ['group.share.heartbeat.interval.ms'] },
  ),
  text(
    'share.isolation.level',
    'read_committed',
    oneOf('read_committed', 'read_uncommitted'),
    CLUSTER,
  ).is('With `read_committed`, the records of open and aborted transactions are not delivered.', {
    kafkaDefault: 'read_uncommitted',
  }),
  int('share.key.concurrency', 0, atLeast(0), CLUSTER).is(
    'The maximum number of records with the same key in a partition that have been delivered ' +
      'and are not finished, or 0 for no limit. `share.ordering=key` makes it 1.',
  ),
  int('share.key.rate.limit.interval.ms', 1000, atLeast(1), CLUSTER).is(
    'The interval to which `share.key.rate.limit.records` applies.',
  ),
  int('share.key.rate.limit.records', 0, atLeast(0), CLUSTER).is(
    'The maximum number of records with the same key in a partition that all members together ' +
      'receive in any interval of `share.key.rate.limit.interval.ms`, or 0 for no limit.',
  ),
  text('share.ordering', 'none', oneOf('none', 'key'), CLUSTER).is(
    'With `key`, a record is not delivered while an earlier record with the same key in its ' +
      'partition is unfinished.',
  ),
  int('share.partition.max.record.locks', 2000, atLeast(100), CLUSTER).is(
    'The maximum number of unfinished records that a share group has in flight per partition. ' +
      'Records that wait for a retry, or for a turn of their key, do not count.',
    { synonyms: ['group.share.partition.max.record.locks'] },
  ),
  bool('share.paused', false, null, CLUSTER).is(
    'Whether the group receives no records. Those that members hold can still be acknowledged.',
  ),
  int('share.rate.limit.interval.ms', 1000, atLeast(1), CLUSTER).is(
    'The interval to which `share.rate.limit.records` applies.',
  ),
  int('share.rate.limit.records', 0, atLeast(0), CLUSTER).is(
    'The maximum number of records of each topic that all members together receive in any ' +
      'interval of `share.rate.limit.interval.ms`, or 0 for no limit.',
  ),
  int('share.record.lock.duration.ms', 30_000, atLeast(1000), CLUSTER).is(
    'How long a member holds a record before the record is delivered again.',
    { synonyms: ['group.share.record.lock.duration.ms'] },
  ),
  bool('share.renew.acknowledge.enable', true, null, CLUSTER).is(
    'Whether a member can renew the lock on a record.',
  ),
  int('share.retry.backoff.max.ms', 300_000, atLeast(0), CLUSTER).is(
    'The limit up to which `share.retry.backoff.ms` doubles. It never shortens the first backoff.',
  ),
  int('share.retry.backoff.ms', 0, atLeast(0), CLUSTER).is(
    'How long a released or expired record waits before its second delivery. The wait doubles ' +
      'with each further delivery.',
  ),
  int('share.session.timeout.ms', 45_000, atLeast(1), CLUSTER).is(
    'How long a member of a share group can go without a heartbeat before it is removed.',
    { synonyms: ['group.share.session.timeout.ms'] },
  ),
  int('share.spare.delivery.count', 0, between(0, 100), CLUSTER).is(
    'How many deliveries beyond `share.delivery.count.limit` a record gets if its consumer ' +
      'disappears without having processed it alone. `odradek/queue` sets this.',
  ),
  list('share.topics', '', shareTopics, CLUSTER).is(
    'The topics in which retention keeps the records that the group has not finished. An entry ' +
      '`TOPIC:NAME=VALUE` also overrides a setting for that topic, where ' +
      '`share.delivery.count.limit` can be from 1 to 25. `odradek/queue` sets this, and other ' +
      "consumers get at least the group's own delivery limit.",
  ),
  ...withoutEffect('a node does this work on its one event loop.', true, [
    bool('consumer.assignor.offload.enable', true, null, CLUSTER),
    bool('share.assignor.offload.enable', true, null, CLUSTER),
  ]),
  ...withoutEffect(NO_STREAMS, false, [
    int('streams.assignment.interval.ms', 1000, atLeast(0), CLUSTER),
    int('streams.heartbeat.interval.ms', 5000, atLeast(1), CLUSTER),
    int('streams.initial.rebalance.delay.ms', 3000, atLeast(0), CLUSTER),
    int('streams.num.standby.replicas', 0, atLeast(0), CLUSTER),
    list('streams.rack.aware.assignment.tags', '', null, CLUSTER),
    int('streams.session.timeout.ms', 45_000, atLeast(1), CLUSTER),
  ]),
  ...withoutEffect(NO_STREAMS, true, [
    long('streams.acceptable.recovery.lag', 10_000, atLeast(0), CLUSTER),
    bool('streams.assignor.offload.enable', true, null, CLUSTER),
    int('streams.num.warmup.replicas', 2, atLeast(0), CLUSTER),
    int('streams.task.offset.interval.ms', 60_000, atLeast(1), CLUSTER),
  ]),
  text('streams.assignor.name', null, null, CLUSTER).hasNoEffect(NO_STREAMS, {
    synonyms: ['group.streams.assignors'],
  }),
]
