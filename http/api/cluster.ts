/** The overview, topics, nodes and transactions. */

import { CHANGE, planned, unreachableNodes } from './common.ts'
import { GroupSummary } from './groups.ts'
import {
  between,
  bool,
  type Infer,
  int,
  int64,
  list,
  named,
  nullable,
  object,
  oneOf,
  optional,
  real,
  text,
} from './schema.ts'

/** Inbound rates over the last ten seconds. Null if a leader did not respond. */
const RATES = { recordsPerSecond: nullable(real()), bytesPerSecond: nullable(real()) }

export const PartitionHealth = oneOf(
  ['healthy', 'under-replicated', 'under-min-isr', 'unresponsive', 'offline'],
  'A partition is unresponsive if its leader or an in-sync replica did not respond.',
)
export type PartitionHealth = Infer<typeof PartitionHealth>

const PLACEMENT = {
  partition: int(),
  leader: nullable(int()),
  replicas: list(int()),
  isr: list(int()),
  health: PartitionHealth,
}

const NODE = {
  id: int(),
  state: oneOf(
    ['up', 'unreachable', 'down', 'stopping'],
    'An unreachable node did not respond to this request; a node that is down has been fenced, ' +
      'and may still be running.',
  ),
  status: nullable(text(), '`running` or `fenced`, if the process of the node responds.'),
  slowCause: nullable(
    oneOf(['disk', 'link', 'cpu']),
    'Set while the node is demoted. `link` stands for a slow or a failed link.',
  ),
  isController: bool(),
  isVoter: bool(),
  isBroker: bool(),
  rack: nullable(text()),
  address: nullable(text(), 'The first advertised listener, as host:port.'),
  leaders: int('The number of partitions that the node leads.'),
  replicas: int(),
  ...RATES,
}

export const NodeSummary = named('NodeSummary', NODE)
export type NodeSummary = Infer<typeof NodeSummary>

export const OverviewPartition = named('OverviewPartition', {
  topic: text(),
  ...PLACEMENT,
  ...RATES,
})
export type OverviewPartition = Infer<typeof OverviewPartition>

export const Overview = named('Overview', {
  atMs: int(),
  clusterId: text(),
  controller: nullable(int()),
  nodes: list(NodeSummary),
  counts: object({
    topics: int('Internal topics are not counted.'),
    partitions: int('Excludes internal topics, which the counts of unhealthy ones include.'),
    underReplicated: int('Each partition is in only the most serious of these four counts.'),
    underMinIsr: int(),
    unresponsive: int(),
    offline: int(),
    internalPartitions: int(),
  }),
  throughput: object({
    recordsPerSecond: real(),
    bytesPerSecond: real(),
    internalRecordsPerSecond: real('The part in internal, changelog and repartition topics.'),
    internalBytesPerSecond: real(),
  }),
  history: list(
    object({ atMs: int(), recordsPerSecond: real(), internalRecordsPerSecond: real() }),
    'One entry per second, oldest first. It needs Describe on the cluster. After the first ' +
      'event of a stream, it has only the new entries.',
  ),
  partitions: list(
    OverviewPartition,
    'Sorted by name. If there are more than `partitionsMax`, the unhealthy and busiest are listed.',
  ),
  unreachableNodes,
})
export type Overview = Infer<typeof Overview>

const TOPIC = {
  name: text(),
  id: text(),
  isInternal: bool(),
  partitionCount: int(),
  replicationFactor: int(),
  health: PartitionHealth,
  cleanupPolicy: nullable(text(), 'Null without DescribeConfigs on the topic.'),
  offsets: nullable(int64(), 'The sum of the end offsets minus the start offsets.'),
  records: nullable(
    int64(),
    'Like `offsets`, so it includes transaction markers. Null if the topic is compacted.',
  ),
  sizeBytes: nullable(int64(), "The size of the leaders' logs."),
  ...RATES,
}

export const TopicSummary = named('TopicSummary', TOPIC)
export type TopicSummary = Infer<typeof TopicSummary>

export const PartitionDetail = named('PartitionDetail', {
  ...PLACEMENT,
  leaderEpoch: int(),
  startOffset: nullable(int64()),
  endOffset: nullable(int64(), 'The high watermark.'),
  lastStableOffset: nullable(int64()),
  sizeBytes: nullable(int64()),
  ...RATES,
})
export type PartitionDetail = Infer<typeof PartitionDetail>

export const Setting = named('Setting', {
  name: text(),
  value: nullable(text()),
  isDefault: bool('False if the setting was set on the topic.'),
})
export type Setting = Infer<typeof Setting>

export const SettingsChange = named('SettingsChange', {
  ...CHANGE,
  changes: list(object({ name: text(), oldValue: nullable(text()), newValue: nullable(text()) })),
  deletion: nullable(
    object({
      expiredOffsets: nullable(int(), 'The offsets that are older than `retention.ms`.'),
      excessBytes: nullable(int(), 'The size above `retention.bytes`.'),
      startsCompaction: bool(),
    }),
    'What the new settings allow to be deleted now. Null if they do not concern retention.',
  ),
})

export const TopicDetail = named('TopicDetail', {
  ...TOPIC,
  partitions: list(PartitionDetail),
  settings: nullable(list(Setting), 'Null without DescribeConfigs on the topic.'),
  consumers: list(GroupSummary),
  omittedConsumers: optional(int('The number of further groups, which are not listed.')),
  allowed: object({
    read: bool(),
    write: bool(),
    alter: bool(),
    configure: bool(),
    delete: bool(),
  }),
  unreachableNodes,
})
export type TopicDetail = Infer<typeof TopicDetail>

export const RestartCheck = named('RestartCheck', {
  verdict: oneOf(['safe', 'unsafe', 'down']),
  reasons: list(text(), 'Complete sentences that explain the verdict.'),
  losesQuorum: bool(),
  affectedCount: int('The number of partitions that would be offline or reject acks=all.'),
  affected: list(
    object({ topic: text(), partition: int(), effect: oneOf(['offline', 'under-min-isr']) }),
    'At most 100 of them.',
  ),
})
export type RestartCheck = Infer<typeof RestartCheck>

export const NodeDetail = named('NodeDetail', {
  ...NODE,
  version: nullable(text()),
  startedAtMs: nullable(int()),
  roundTripMs: nullable(real(), 'How long the node took to respond to the serving node.'),
  latency: list(
    object({ api: text(), requests: int(), p50Ms: real(), p99Ms: real() }),
    'Request latency since the node started.',
  ),
  disks: list(
    object({
      directory: text(),
      totalBytes: nullable(int64()),
      freeBytes: nullable(int64()),
      logBytes: int64(),
      error: nullable(text()),
    }),
  ),
  restart: RestartCheck,
})
export type NodeDetail = Infer<typeof NodeDetail>

const LOAD = object({ replicas: int(), leaders: int() })

const NODES_MAX = 1000
const LOADS = list(object({ id: int(), before: LOAD, after: LOAD }), undefined, NODES_MAX)

export const RebalancePlan = named('RebalancePlan', {
  changesOnlyRate: bool('True if the rebalance in progress continues with another limit.'),
  throttleBytesPerSecond: between(1, Number.MAX_SAFE_INTEGER),
  moves: list(text(), 'One line for each move.', 20_000),
  omittedCount: int(),
  copiedBytes: int64(),
  nodes: LOADS,
})
export type RebalancePlan = Infer<typeof RebalancePlan>

export const ClusterRebalance = named('ClusterRebalance', {
  ...CHANGE,
  ...planned(RebalancePlan),
  moveCount: int(),
  copiedBytes: int64(),
  throttleBytesPerSecond: int(),
  nodes: LOADS,
})
export type ClusterRebalance = Infer<typeof ClusterRebalance>

export const Nodes = named('Nodes', {
  nodes: list(NodeDetail),
  quorum: nullable(
    object({
      leader: int(),
      epoch: int(),
      highWatermark: int64(),
      voters: list(object({ id: int(), lag: nullable(int64()) })),
    }),
    'Null while the metadata quorum has no leader.',
  ),
  reassignments: list(
    object({
      topic: text(),
      partition: int(),
      replicas: list(int()),
      adding: list(int()),
      removing: list(int()),
    }),
  ),
  unfinishedMoves: nullable(int(), 'Of the rebalance in progress, including queued ones.'),
  rebalanceProgress: optional(text('What the rebalance has done, and what it waits for.')),
  unreachableNodes,
})
export type Nodes = Infer<typeof Nodes>

export const Transaction = named('Transaction', {
  transactionalId: nullable(text(), 'Null if no coordinator reported the transaction.'),
  producerId: int64(),
  producerEpoch: int(),
  state: text(
    "The coordinator's state, such as Ongoing. It is Unknown if no coordinator knows the " +
      'transaction, and CoordinatorUnavailable if one that may know it did not respond.',
  ),
  coordinator: nullable(int()),
  startedAtMs: nullable(int(), 'Null if no coordinator reported the transaction.'),
  ageMs: nullable(int()),
  timeoutMs: nullable(int()),
  partitions: list(
    object({
      topic: text(),
      partition: int(),
      firstOffset: nullable(int64(), 'Null if the transaction has no record here yet.'),
      blockedRecords: nullable(int64(), 'The offsets from `firstOffset` to the end.'),
    }),
  ),
  blockedGroups: list(text(), 'The groups and queues that have read all that it lets them read.'),
})
export type Transaction = Infer<typeof Transaction>
