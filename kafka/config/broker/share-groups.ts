/** Broker settings for share groups, the share coordinator and dead-letter topics. */
import { bool, CLUSTER, FIXED, int, type Setting, short, text } from '../definition.ts'
import { atLeast, between } from '../validators.ts'

const defaultOf = (name: string) => `The default of the group setting \`share.${name}\`.`
const highest = (name: string) => `The highest \`share.${name}\` that a group can set.`
const lowest = (name: string) => `The lowest \`share.${name}\` that a group can set.`

export const SHARE_GROUPS_SETTINGS: readonly Setting[] = [
  bool('errors.deadletterqueue.auto.create.topics.enable', false, null, CLUSTER).is(
    'Whether the broker creates the dead-letter topic of a share group if it does not exist.',
  ),
  text('errors.deadletterqueue.topic.name.prefix', '', null, CLUSTER).is(
    'The prefix that the name of every dead-letter topic must have. An empty value allows any ' +
      'name.',
    { kafkaDefault: 'dlq.' },
  ),
  int('group.share.assignment.interval.ms', 1000, atLeast(0), CLUSTER).hasNoEffect(
    'the assignment of a share group is computed as soon as it is needed.',
  ),
  int('group.share.delivery.count.limit', 5, between(2, 10), FIXED).is(
    defaultOf('delivery.count.limit'),
  ),
  int('group.share.heartbeat.interval.ms', 5000, atLeast(1), FIXED).is(
    defaultOf('heartbeat.interval.ms'),
  ),
  int('group.share.max.assignment.interval.ms', 15_000, atLeast(0), FIXED).is(
    highest('assignment.interval.ms'),
  ),
  int('group.share.max.delivery.count.limit', 10, between(5, 25), FIXED).is(
    highest('delivery.count.limit'),
  ),
  int('group.share.max.heartbeat.interval.ms', 15_000, atLeast(1), FIXED).is(
    highest('heartbeat.interval.ms'),
  ),
  int('group.share.max.partition.max.record.locks', 4000, between(2000, 10_000), FIXED).is(
    highest('partition.max.record.locks'),
  ),
  int('group.share.max.record.lock.duration.ms', 60_000, between(30_000, 3_600_000), FIXED).is(
    highest('record.lock.duration.ms'),
  ),
  int('group.share.max.session.timeout.ms', 60_000, atLeast(1), FIXED).is(
    highest('session.timeout.ms'),
  ),
  int('group.share.max.share.sessions', 2000, atLeast(1), FIXED).is(
    'The maximum number of share sessions on one broker. Each share consumer has one session on ' +
      'every broker that it fetches from.',
  ),
  int('group.share.max.size', 200, between(1, 1000), FIXED).is(
    'The maximum number of members in a share group.',
  ),
  int('group.share.min.assignment.interval.ms', 0, atLeast(0), FIXED).is(
    lowest('assignment.interval.ms'),
  ),
  int('group.share.min.delivery.count.limit', 2, between(2, 5), FIXED).is(
    lowest('delivery.count.limit'),
  ),
  int('group.share.min.heartbeat.interval.ms', 5000, atLeast(1), FIXED).is(
    lowest('heartbeat.interval.ms'),
  ),
  int('group.share.min.partition.max.record.locks', 100, between(100, 2000), FIXED).is(
    lowest('partition.max.record.locks'),
  ),
  int('group.share.min.record.lock.duration.ms', 15_000, between(1000, 30_000), FIXED).is(
    lowest('record.lock.duration.ms'),
  ),
  int('group.share.min.session.timeout.ms', 45_000, atLeast(1), FIXED).is(
    lowest('session.timeout.ms'),
  ),
  int('group.share.partition.max.record.locks', 2000, between(100, 10_000), FIXED).is(
    defaultOf('partition.max.record.locks'),
  ),
  int('group.share.record.lock.duration.ms', 30_000, between(1000, 3_600_000), FIXED).is(
    defaultOf('record.lock.duration.ms'),
  ),
  int('group.share.session.timeout.ms', 45_000, atLeast(1), FIXED).is(
    defaultOf('session.timeout.ms'),
  ),
  int('share.coordinator.snapshot.update.records.per.snapshot', 500, between(0, 500), FIXED).is(
    'The number of updates to the state of a share-partition between two of its snapshots.',
  ),
  short('share.coordinator.state.topic.min.isr', 2, atLeast(1), FIXED).is(
    'The `min.insync.replicas` with which `__share_group_state` is created, if it has at ' +
      'least three replicas.',
  ),
  int('share.coordinator.state.topic.num.partitions', 50, atLeast(1), FIXED).is(
    'The partition count with which `__share_group_state` is created.',
  ),
  int('share.coordinator.state.topic.prune.interval.ms', 300_000, atLeast(1), FIXED).is(
    'How often the share coordinator deletes the records that newer snapshots have replaced.',
    { isInternal: true },
  ),
  short('share.coordinator.state.topic.replication.factor', 3, atLeast(1), FIXED).is(
    'The replication factor with which `__share_group_state` is created, capped at the number ' +
      'of brokers.',
  ),
  int('share.coordinator.state.topic.segment.bytes', 104_857_600, atLeast(1), FIXED).is(
    'The segment size with which `__share_group_state` is created, raised to at least 1 MiB.',
  ),
  int('share.coordinator.write.timeout.ms', 5000, atLeast(1), FIXED).is(
    'How long a write of share-partition state can wait for replication before it fails.',
  ),
]
