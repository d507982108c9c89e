/** Broker settings for consumer groups and the group coordinator. */
import { FIXED, int, long, type Setting, short, text } from '../definition.ts'
import { atLeast, oneOf } from '../validators.ts'

export const GROUPS_SETTINGS: readonly Setting[] = [
  text('group.expired.offset.reset', 'earliest', oneOf('earliest', 'none'), FIXED).is(
    'The default of the group setting `expired.offset.reset`.',
  ),
  int('group.initial.rebalance.delay.ms', 3000, null, FIXED).is(
    'How long the first rebalance of an empty group waits for more members to join.',
  ),
  int('group.max.session.timeout.ms', 1_800_000, null, FIXED).is(
    'The maximum session timeout that a group member can request.',
  ),
  int('group.max.size', 2_147_483_647, atLeast(1), FIXED).is(
    'The maximum number of members in a classic group.',
  ),
  int('group.min.session.timeout.ms', 6000, null, FIXED).is(
    'The minimum session timeout that a group member can request.',
  ),
  int('group.share.initialize.retry.interval.ms', 30_000, atLeast(1), FIXED).hasNoEffect(
    'every heartbeat retries a failed initialization.',
    { isInternal: true },
  ),
  text(
    'group.share.persister.class.name',
    'org.apache.kafka.server.share.persister.DefaultStatePersister',
    null,
    FIXED,
  ).hasNoEffect('the share coordinator always stores the state.', { isInternal: true }),
  int('offset.metadata.max.bytes', 4096, null, FIXED).is(
    'The maximum size of the metadata string stored with a committed offset.',
  ),
  int('offsets.commit.timeout.ms', 5000, atLeast(1), FIXED).is(
    'How long an offset commit can wait for replication before it fails.',
  ),
  long('offsets.retention.check.interval.ms', 600_000, atLeast(1), FIXED).is(
    'How often the coordinator checks for expired offsets and unused groups.',
  ),
  int('offsets.retention.minutes', null, atLeast(1), FIXED).is(
    'How long the committed offsets of an empty group are kept. If this is not set, they do not ' +
      'expire, and unused groups may take a tenth of `client.state.max.bytes`.',
    { kafkaDefault: '10080' },
  ),
  int('offsets.topic.num.partitions', 50, atLeast(1), FIXED).is(
    'The partition count with which `__consumer_offsets` is created.',
  ),
  short('offsets.topic.replication.factor', 3, atLeast(1), FIXED).is(
    'The replication factor with which `__consumer_offsets` is created, capped at the number ' +
      'of brokers.',
  ),
  int('offsets.topic.segment.bytes', 104_857_600, atLeast(1), FIXED).is(
    'The segment size with which `__consumer_offsets` is created, raised to at least 1 MiB.',
  ),
  int(
    'share.coordinator.cold.partition.snapshot.interval.ms',
    300_000,
    atLeast(1),
    FIXED,
  ).hasNoEffect('idle share-partitions get a snapshot whenever the state topic is pruned.', {
    isInternal: true,
  }),
]
