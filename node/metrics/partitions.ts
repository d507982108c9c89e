/**
 * Topic and partition metrics. Only the leader of a partition reports its traffic, so a sum over
 * the nodes gives the throughput of the cluster at any replication factor.
 */

import type { MetricType } from '../../base/metrics.ts'
import { walk } from '../../base/slices.ts'
import {
  CORRUPT_MESSAGE,
  DUPLICATE_SEQUENCE_NUMBER,
  FENCED_LEADER_EPOCH,
  INVALID_PRODUCER_EPOCH,
  MESSAGE_TOO_LARGE,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  RECORD_LIST_TOO_LARGE,
} from '../../base/wire/errors.ts'
import type { Partition } from '../../replication/partition.ts'
import type { NodeCounts } from '../health/samples/metadata.ts'
import { type Family, perPartition, perTopic, type Source, single, sumsByTopic } from './source.ts'

type Reading = readonly [
  name: string,
  type: MetricType,
  help: string,
  read: (partition: Partition) => number,
]

const FLOWS: readonly Reading[] = [
  [
    'records_in_total',
    'counter',
    'Records appended by the leader.',
    (one) => one.traffic.recordsIn,
  ],
  ['bytes_in_total', 'counter', 'Bytes appended by the leader.', (one) => one.traffic.bytesIn],
  [
    'records_out_total',
    'counter',
    'Records fetched by consumers.',
    (one) => one.traffic.recordsOut,
  ],
  ['bytes_out_total', 'counter', 'Bytes fetched by consumers.', (one) => one.traffic.bytesOut],
]

const STATES: readonly Reading[] = [
  ['log_start_offset', 'gauge', 'Log start offset of the leader.', (one) => one.earliestOffset],
  ['log_end_offset', 'gauge', 'Log end offset of the leader.', (one) => one.logEndOffset],
  ['high_watermark', 'gauge', 'High watermark of the leader.', (one) => one.highWatermark],
  [
    'last_stable_offset',
    'gauge',
    'Last stable offset (LSO) of the leader, up to which read_committed consumers can read.',
    (one) => one.lastStableOffset,
  ],
  ['leader', 'gauge', 'Always 1. Only the leader of the partition reports this.', () => 1],
  ['leader_epoch', 'gauge', 'Leader epoch of the partition.', (one) => one.leaderEpoch],
  ['isr_size', 'gauge', 'Number of in-sync replicas.', (one) => one.isr.length],
]

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']

const REASONS: ReadonlyMap<number, string> = new Map([
  [MESSAGE_TOO_LARGE, 'too_large'],
  [RECORD_LIST_TOO_LARGE, 'too_large'],
  [CORRUPT_MESSAGE, 'corrupt'],
  [NOT_ENOUGH_REPLICAS, 'not_enough_replicas'],
  [DUPLICATE_SEQUENCE_NUMBER, 'duplicate'],
  [NOT_LEADER_OR_FOLLOWER, 'fenced'],
  [FENCED_LEADER_EPOCH, 'fenced'],
  [INVALID_PRODUCER_EPOCH, 'fenced'],
])

const ledOf = ({ level, replicas }: Source) => (level === 'none' ? [] : replicas.led)

const PER_TOPIC: readonly Family[] = [
  ...FLOWS.map(([name, type, help, read]) =>
    perTopic(`odradek_topic_${name}`, type, help, ledOf, read),
  ),
  {
    name: 'odradek_topic_batches_in_total',
    type: 'counter',
    help: 'Batches appended by the leader, by compression codec.',
    *collect(source, emit) {
      for (const [at, codec] of CODECS.entries()) {
        const read = ({ traffic }: Partition) => traffic.batchesIn[at] || undefined
        const sums = yield* sumsByTopic(ledOf(source), read)
        yield* walk(sums, ([topic, sum]) => emit({ topic, codec }, sum))
      }
    },
  },
  {
    name: 'odradek_topic_rejected_records_total',
    type: 'counter',
    help: 'Records rejected by the leader, by reason.',
    *collect(source, emit) {
      const sums = new Map<string, Map<string, number>>()
      yield* walk(ledOf(source), ({ topic, traffic }) => {
        const { rejections } = traffic
        if (rejections === undefined) return
        const sum = sums.get(topic) ?? new Map<string, number>()
        for (const [code, count] of rejections) {
          const reason = REASONS.get(code) ?? 'other'
          sum.set(reason, (sum.get(reason) ?? 0) + count)
        }
        sums.set(topic, sum)
      })
      for (const [topic, sum] of sums) {
        for (const [reason, count] of sum) emit({ topic, reason }, count)
      }
    },
  },
]

const PER_PARTITION: readonly Family[] = [
  ...[...FLOWS, ...STATES].map(([name, ...rest]) =>
    perPartition(`odradek_partition_${name}`, ...rest),
  ),
  perPartition(
    'odradek_partition_replicas',
    'gauge',
    'Number of replicas assigned to the partition, as reported by its leader.',
    (_, { replicas }) => replicas.length,
  ),
]

export function ownCount(name: string, field: keyof NodeCounts, help: string): Family {
  return single(name, 'gauge', help, ({ counts }) => counts.own[field])
}

/** Counts of the partitions that this node leads or hosts. */
const COUNTS: readonly Family[] = [
  ownCount('odradek_replicas', 'replicas', 'Number of partition replicas on this node.'),
  ownCount('odradek_leaders', 'leaders', 'Number of partitions led by this node.'),
  ownCount(
    'odradek_partitions_under_replicated',
    'underReplicated',
    'Number of partitions led by this node with fewer in-sync replicas than assigned replicas.',
  ),
  ownCount(
    'odradek_partitions_under_min_isr',
    'underMinIsr',
    'Number of partitions led by this node whose ISR is below min.insync.replicas. They ' +
      'reject writes with acks=all.',
  ),
  ownCount(
    'odradek_partitions_at_min_isr',
    'atMinIsr',
    'Number of partitions led by this node whose ISR is at min.insync.replicas. They ' +
      'will reject writes with acks=all if the ISR shrinks.',
  ),
  ownCount(
    'odradek_partitions_reassigning',
    'reassigning',
    'Number of partitions led by this node with a reassignment in progress.',
  ),
  single(
    'odradek_replicas_failed_total',
    'counter',
    'Replicas that went offline because of a storage failure.',
    ({ node }) => node.replicationProbe.failedReplicas,
  ),
  single(
    'odradek_logs_moved_away',
    'gauge',
    'Number of logs that are no longer assigned to this node, but are kept until all ' +
      'assigned replicas have their records.',
    ({ node }) => node.partitions.reassignedLogCount,
  ),
  single(
    'odradek_log_dir_moves_remaining_bytes',
    'gauge',
    'Bytes that remain to be copied for the replicas that are moving to another log directory.',
    ({ node }) => node.partitions.moves.remainingBytes,
  ),
  {
    name: 'odradek_log_dir_moves_total',
    type: 'counter',
    help: 'Moves of replicas to another log directory, by result: completed, cancelled or failed.',
    collect({ node }, emit) {
      const { results } = node.partitions.moves
      for (const [result, count] of Object.entries(results)) emit({ result }, count)
    },
  },
  single(
    'odradek_produces_expired_total',
    'counter',
    'Produce requests that timed out waiting for replication, counted per partition.',
    ({ node }) => node.replicationProbe.producesExpired,
  ),
]

export const PARTITION_FAMILIES: readonly Family[] = [...COUNTS, ...PER_TOPIC, ...PER_PARTITION]
