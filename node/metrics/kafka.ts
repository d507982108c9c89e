/**
 * The metric families of `/metrics/kafka`, under the names that existing Kafka dashboards query.
 *
 * kafka_exporter runs once per cluster. To keep sums over the nodes correct, only the leader
 * reports its partition metrics, and only the controller its cluster metrics. The JMX exporter's
 * metrics are reported by every broker for itself.
 */

import type { MetricType } from '../../base/metrics.ts'
import { walk } from '../../base/slices.ts'
import { isUnderReplicated } from '../../base/wire/replication-factor.ts'
import type { BrokerImage, PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import type { NodeCounts } from '../health/samples/metadata.ts'
import { ownCount } from './partitions.ts'
import {
  type Family,
  ofController,
  perPartition,
  type Source,
  single,
  sumsByTopic,
} from './source.ts'

const EXPORTER_CLUSTER: readonly Family[] = [
  ofController(
    'kafka_brokers',
    'Number of brokers in the cluster that are not fenced.',
    (source) => liveBrokers(source).length,
  ),
  {
    name: 'kafka_broker_info',
    type: 'gauge',
    help: 'ID and address of each broker, as labels. The value is always 1.',
    collect(source, emit) {
      if (!source.isController) return
      for (const { id, endpoints } of liveBrokers(source)) {
        const [first] = endpoints
        if (first !== undefined) emit({ id: String(id), address: `${first.host}:${first.port}` }, 1)
      }
    },
  },
  {
    name: 'kafka_topic_partitions',
    type: 'gauge',
    help: 'Number of partitions in the topic.',
    collect(source, emit) {
      if (!source.isController) return
      const topics = source.node.partitions.image.topics.values()
      return walk(topics, ({ name: topic, partitions }) => emit({ topic }, partitions.length))
    },
  },
]

const EXPORTER_PARTITIONS: readonly Family[] = [
  atLeader('current_offset', 'High watermark of the partition.', (one) => one.highWatermark),
  atLeader('oldest_offset', 'Log start offset of the partition.', (one) => one.earliestOffset),
  atLeader(
    'in_sync_replica',
    'Number of in-sync replicas of the partition.',
    (_, { isr }) => isr.length,
  ),
  atLeader('leader', 'Broker ID of the partition leader.', (_, { leader }) => leader),
  atLeader(
    'leader_is_preferred',
    '1 if the preferred replica is the leader, otherwise 0.',
    (_, image) => (image.leader === image.replicas[0] ? 1 : 0),
  ),
  atLeader(
    'replicas',
    'Number of replicas assigned to the partition.',
    (_, { replicas }) => replicas.length,
  ),
  atLeader(
    'under_replicated_partition',
    '1 if the partition is under-replicated, otherwise 0.',
    (_, partition) => (isUnderReplicated(partition) ? 1 : 0),
  ),
]

const EXPORTER_GROUPS: readonly Family[] = [
  {
    name: 'kafka_consumergroup_current_offset',
    type: 'gauge',
    help: 'Committed offset of the consumer group for the partition.',
    collect: (source, emit) => eachCommitted(source, (labels, offset) => emit(labels, offset)),
  },
  {
    name: 'kafka_consumergroup_lag',
    type: 'gauge',
    help: 'Lag of the consumer group for the partition, in records.',
    collect: (source, emit) =>
      eachCommitted(source, (labels, _offset, lag) => {
        if (lag >= 0) emit(labels, lag)
      }),
  },
  {
    name: 'kafka_consumergroup_lag_sum',
    type: 'gauge',
    help: 'Lag of the consumer group in records, summed over the partitions of the topic.',
    *collect({ level, lags }, emit) {
      if (level !== 'partition') return
      for (const { group: consumergroup, topic, isShared, records } of lags.all()) {
        if (!isShared && records !== undefined) emit({ consumergroup, topic }, records)
        yield
      }
    },
  },
  {
    name: 'kafka_consumergroup_members',
    type: 'gauge',
    help: 'Number of members in the consumer group.',
    *collect({ node }, emit) {
      for (const { groupId, memberCount } of node.census.latest.reported.values()) {
        emit({ consumergroup: groupId }, memberCount)
        yield
      }
    },
  },
]

const REPLICA_MANAGER: readonly Family[] = [
  atBroker('partitioncount', 'replicas', 'Number of partition replicas on this broker.'),
  atBroker('leadercount', 'leaders', 'Number of partitions led by this broker.'),
  atBroker(
    'underreplicatedpartitions',
    'underReplicated',
    'Number of under-replicated partitions led by this broker.',
  ),
  atBroker(
    'underminisrpartitioncount',
    'underMinIsr',
    'Number of partitions led by this broker whose ISR is below min.insync.replicas.',
  ),
  atBroker(
    'atminisrpartitioncount',
    'atMinIsr',
    'Number of partitions led by this broker whose ISR is at min.insync.replicas.',
  ),
  gauge(
    'kafka_server_replicamanager_offlinereplicacount',
    'Number of offline replicas on this broker.',
    ({ replicas }) => replicas.failedLogs.length,
  ),
]

const CONTROLLER: readonly Family[] = [
  gauge(
    'kafka_controller_kafkacontroller_activecontrollercount',
    '1 if this node is the active controller, otherwise 0.',
    ({ isController }) => (isController ? 1 : 0),
  ),
  atController(
    'offlinepartitionscount',
    'Number of partitions without a leader.',
    ({ counts }) => counts.offline.length,
  ),
  atController(
    'preferredreplicaimbalancecount',
    'Number of partitions whose leader is not the preferred replica.',
    ({ counts }) => counts.notPreferred,
  ),
  atController(
    'globaltopiccount',
    'Number of topics in the cluster.',
    ({ node }) => node.partitions.image.topics.size,
  ),
  atController(
    'globalpartitioncount',
    'Number of partitions in the cluster.',
    ({ node }) => node.partitions.image.partitionCount,
  ),
  atController(
    'activebrokercount',
    'Number of active (unfenced) brokers.',
    (source) => liveBrokers(source).length,
  ),
  atController(
    'fencedbrokercount',
    'Number of fenced brokers.',
    (source) => source.node.partitions.image.brokers.size - liveBrokers(source).length,
  ),
]

const PRODUCE = 0
const FETCH = 1

const TRAFFIC: readonly Family[] = [
  flow(
    'messagesin',
    'Records appended to partitions led by this broker.',
    (one) => one.traffic.recordsIn,
  ),
  flow('bytesin', 'Bytes appended to partitions led by this broker.', (one) => one.traffic.bytesIn),
  flow(
    'bytesout',
    'Bytes fetched by consumers from partitions led by this broker.',
    (one) => one.traffic.bytesOut,
  ),
  requests(
    'totalproducerequests',
    'Produce requests completed.',
    PRODUCE,
    (api) => api.succeeded + api.failed,
  ),
  requests('failedproducerequests', 'Produce requests that failed.', PRODUCE, (api) => api.failed),
  requests(
    'totalfetchrequests',
    'Fetch requests completed.',
    FETCH,
    (api) => api.succeeded + api.failed,
  ),
  requests('failedfetchrequests', 'Fetch requests that failed.', FETCH, (api) => api.failed),
  {
    name: 'kafka_network_requestmetrics_requests_total',
    type: 'counter',
    help: 'Requests completed, by API.',
    collect({ node }, emit) {
      for (const api of node.server.probe.apis) {
        if (api !== undefined) emit({ request: api.name }, api.succeeded + api.failed)
      }
    },
  },
]

const STORAGE: readonly Family[] = [
  {
    name: 'kafka_log_log_size',
    type: 'gauge',
    help: 'Size of the log of the replica in bytes.',
    collect(source, emit) {
      if (source.level !== 'partition') return
      const all = source.node.partitions.all()
      return walk(all, (one) => emit(source.labelsOf(one), one.log.sizeBytes()))
    },
  },
  perPartition(
    'kafka_cluster_partition_underminisr',
    'gauge',
    '1 if the ISR is smaller than min.insync.replicas, otherwise 0.',
    ({ minIsr }, { isr }) => Number(isr.length < minIsr),
  ),
  perPartition(
    'kafka_cluster_partition_atminisr',
    'gauge',
    '1 if the ISR size equals min.insync.replicas, otherwise 0.',
    ({ minIsr }, { isr }) => Number(isr.length === minIsr),
  ),
]

const RAFT: readonly Family[] = [
  {
    name: 'kafka_server_raft_metrics_current_state',
    type: 'gauge',
    help: 'Role of this node in the metadata quorum, as the label state. The value is always 1.',
    collect: (source, emit) => emit({ state: source.isController ? 'leader' : 'follower' }, 1),
  },
  gauge(
    'kafka_server_raft_metrics_current_leader',
    'Node ID of the leader of the metadata quorum, or -1 if unknown.',
    ({ node }) => node.quorum.leaderId,
  ),
  gauge(
    'kafka_server_raft_metrics_current_epoch',
    'Current leader epoch of the metadata quorum.',
    ({ node }) => node.quorum.leaderEpoch,
  ),
  gauge(
    'kafka_server_raft_metrics_high_watermark',
    'High watermark of the metadata log.',
    ({ node }) => node.quorum.highWatermark,
  ),
  gauge(
    'kafka_server_raft_metrics_log_end_offset',
    'Log end offset of the metadata log on this node.',
    ({ node }) => node.quorum.nextOffset,
  ),
]

export const KAFKA_FAMILIES: readonly Family[] = [
  ...EXPORTER_CLUSTER,
  ...EXPORTER_PARTITIONS,
  ...EXPORTER_GROUPS,
  ...REPLICA_MANAGER,
  ...CONTROLLER,
  ...TRAFFIC,
  ...STORAGE,
  ...RAFT,
]

function gauge(name: string, help: string, read: (source: Source) => number): Family {
  return single(name, 'gauge', help, read)
}

function atController(name: string, help: string, read: (source: Source) => number): Family {
  return ofController(`kafka_controller_kafkacontroller_${name}`, help, read)
}

function atBroker(name: string, field: keyof NodeCounts, help: string): Family {
  return ownCount(`kafka_server_replicamanager_${name}`, field, help)
}

function atLeader(
  name: string,
  help: string,
  read: (partition: Partition, state: PartitionImage) => number,
): Family {
  return perPartition(`kafka_topic_partition_${name}`, 'gauge', help, read)
}

/** As in Kafka, emits one series for the broker and one for each topic. */
function flow(name: string, help: string, read: (partition: Partition) => number): Family {
  return {
    name: `kafka_server_brokertopicmetrics_${name}_total`,
    type: 'counter',
    help,
    *collect(source, emit) {
      const sums = yield* sumsByTopic(source.replicas.led, read)
      let total = 0
      yield* walk(sums.values(), (sum) => (total += sum))
      emit({}, total)
      if (source.level === 'none') return
      yield* walk(sums, ([topic, sum]) => emit({ topic }, sum))
    },
  }
}

function requests(
  name: string,
  help: string,
  key: number,
  read: (api: { succeeded: number; failed: number }) => number,
): Family {
  const type: MetricType = 'counter'
  return single(`kafka_server_brokertopicmetrics_${name}_total`, type, help, ({ node }) => {
    const api = node.server.probe.apis[key]
    return api === undefined ? 0 : read(api)
  })
}

/** An unknown lag is NaN. */
function* eachCommitted(
  source: Source,
  visit: (
    labels: { consumergroup: string; topic: string; partition: string },
    offset: number,
    lag: number,
  ) => void,
): Generator<void> {
  if (source.level !== 'partition') return
  for (const lag of source.lags.all()) {
    const { group: consumergroup, topic, isShared } = lag
    for (const [index, offset, records] of isShared ? [] : lag.partitions()) {
      visit({ consumergroup, topic, partition: String(index) }, offset, records)
    }
    yield
  }
}

/** These are the brokers that a Metadata response lists. */
function liveBrokers({ node }: Source): BrokerImage[] {
  return [...node.partitions.image.brokers.values()].filter(({ isFenced }) => !isFenced)
}
