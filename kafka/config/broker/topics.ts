/** Broker settings for topics, replication, fetching and metrics. */
import { bool, CLUSTER, FIXED, int, LONG_MAX, long, type Setting, text } from '../definition.ts'
import { atLeast } from '../validators.ts'

export const TOPICS_SETTINGS: readonly Setting[] = [
  bool('auto.create.topics.enable', true, null, FIXED).is(
    'Whether a topic is created automatically when a client requests one that does not exist.',
  ),
  bool('auto.leader.rebalance.enable', true, null, FIXED).is(
    'Whether the controller periodically moves leadership back to the preferred replicas.',
  ),
  bool('controlled.shutdown.enable', true, null, FIXED).is(
    'Whether a node hands its partition leaderships to other nodes before it shuts down.',
  ),
  int('default.replication.factor', 3, null, FIXED).is(
    'The replication factor of a topic that is created without one. The default is capped at ' +
      'the number of nodes, including those that are down.',
    { kafkaDefault: '1' },
  ),
  bool('delete.topic.enable', true, null, FIXED).is('Whether topics can be deleted.'),
  int('fetch.max.bytes', 57_671_680, atLeast(1024), FIXED).is(
    'The maximum size of a fetch response, regardless of the size that the client requests.',
  ),
  long('follower.replication.throttled.rate', LONG_MAX, atLeast(0), CLUSTER).is(
    'The maximum bytes per second that this broker receives, from all leaders together, for ' +
      'throttled replicas that are catching up.',
    { isDynamicOnly: true },
  ),
  long('leader.imbalance.check.interval.seconds', 300, atLeast(1), FIXED).is(
    'How often leadership is moved back to the preferred replicas.',
  ),
  long('leader.replication.throttled.rate', LONG_MAX, atLeast(0), CLUSTER).is(
    'The maximum bytes per second that this broker sends to followers that are catching up on ' +
      'throttled replicas.',
    { isDynamicOnly: true },
  ),
  int('max.incremental.fetch.session.cache.slots', 1000, atLeast(0), FIXED).is(
    'The maximum number of cached fetch sessions. A client without a session lists all of its ' +
      'partitions in every fetch.',
  ),
  int('num.io.threads', 8, atLeast(1), CLUSTER).is(
    'The maximum number of threads that decompress and validate large batches. A node starts ' +
      'at most one for each available CPU, and for each 256 MiB of a memory limit.',
  ),
  int('num.partitions', 1, atLeast(1), FIXED).is(
    'The partition count of a topic that is created without one.',
  ),
  long('replica.alter.log.dirs.io.max.bytes.per.second', LONG_MAX, atLeast(0), CLUSTER).is(
    'The maximum rate at which a node copies replicas between its log directories.',
    { isDynamicOnly: true },
  ),
  int('telemetry.max.bytes', 1_048_576, atLeast(1), FIXED).is(
    'The maximum size of the metrics that a client pushes in one request, after decompression.',
  ),
  long('replica.lag.time.max.ms', 30_000, null, FIXED).is(
    'How long a follower can fail to catch up before it is removed from the ISR.',
  ),
  text('replica.selector.class', null, null, FIXED).is(
    'Set to `org.apache.kafka.common.replica.RackAwareReplicaSelector` to let consumers fetch ' +
      'from a replica in their own rack. If not set, they fetch from the leader.',
  ),
  long('unclean.leader.election.interval.ms', 300_000, atLeast(1), FIXED).hasNoEffect(
    'an unclean election is held as soon as it is needed.',
    { isInternal: true },
  ),
]
