/** Metrics for the share-partitions that this node leads. Their lag is reported in groups.ts. */

import type { Labels } from '../../base/metrics.ts'
import type { LedPartition } from '../../kafka/coordinator/share/leader/led-partition.ts'
import type { QueuePartition } from '../../kafka/coordinator/share/queue/queue-partition.ts'
import {
  ACQUIRED,
  ARCHIVING,
  AVAILABLE,
  WITHHELD,
} from '../../kafka/coordinator/share/state-batches.ts'
import { type Emit, type Family, labelled, type Source, single } from './source.ts'

const STATES = {
  available: AVAILABLE,
  acquired: ACQUIRED,
  withheld: WITHHELD,
  archiving: ARCHIVING,
}

const probeOf = ({ node }: Source) => node.coordinators.shares.fetches.partitions.probe

export const SHARE_GROUP_FAMILIES: readonly Family[] = [
  single(
    'odradek_share_sessions',
    'gauge',
    'Open share sessions. Each share consumer has one on every node that it fetches from.',
    ({ node }) => node.coordinators.shares.fetches.sessionCount,
  ),
  {
    name: 'odradek_share_deliveries_total',
    type: 'counter',
    help: 'Records acquired by share consumers, by attempt: first or retry.',
    collect(source, emit) {
      const { delivered, redelivered } = probeOf(source)
      emit({ attempt: 'first' }, delivered - redelivered)
      emit({ attempt: 'retry' }, redelivered)
    },
  },
  labelled(
    'odradek_share_acknowledgements_total',
    'counter',
    'Acknowledged records of share groups, by type: accept, release, reject, renew or gap. ' +
      'A job that a worker has dead-lettered counts as rejected.',
    'type',
    (source) => Object.entries(probeOf(source).acknowledged),
  ),
  single(
    'odradek_share_abandoned_records_total',
    'counter',
    'Records whose lock expired or whose share consumer disconnected.',
    (source) => probeOf(source).abandoned,
  ),
  single(
    'odradek_share_exhausted_records_total',
    'counter',
    'Records that reached the delivery limit of their share group.',
    (source) => probeOf(source).exhausted,
  ),
  single(
    'odradek_share_deleted_records_total',
    'counter',
    'Records that retention or DeleteRecords removed before their share group finished them.',
    (source) => probeOf(source).deleted,
  ),
  {
    name: 'odradek_share_dead_letters_total',
    type: 'counter',
    help: 'Records that brokers and workers wrote to the dead-letter topics that this node leads.',
    *collect({ node: { health }, clock }, emit) {
      emit(
        {},
        health.trends ? yield* health.trends.queues.countDeadLetters(clock.monotonicMs()) : 0,
      )
    },
  },
  single(
    'odradek_share_state_writes_failed_total',
    'counter',
    'Writes of share-partition state that the share coordinator did not confirm in time.',
    (source) => probeOf(source).stateWritesFailed,
  ),
  {
    name: 'odradek_share_in_flight_records',
    type: 'gauge',
    help:
      'Unfinished records in the in-flight window of a share group, by state: available, ' +
      'acquired, withheld (waiting for a turn of their key, also to be retried), or archiving ' +
      '(waiting for the dead-letter topic).',
    collect(source, emit) {
      for (const [state, code] of Object.entries(STATES)) {
        sumByTopic(
          source,
          (labels, sum) => emit({ ...labels, state }, sum),
          (one) => (code === WITHHELD ? one.state?.withheldCount : one.inFlight?.count(code)) ?? 0,
        )
      }
    },
  },
  {
    name: 'odradek_share_blocked_dead_letter_records',
    type: 'gauge',
    help: 'Records that wait because the last write to their dead-letter topic failed.',
    collect: (source, emit) =>
      sumByTopic(
        source,
        emit,
        (one) => (one.deadLetterFailure && one.inFlight?.count(ARCHIVING)) ?? 0,
      ),
  },
  {
    name: 'odradek_queue_delayed_records',
    type: 'gauge',
    help: 'Jobs that are not due yet, in the partitions that this node leads.',
    collect: (source, emit) =>
      byQueue(source, emit, (sum, one) => sum + one.jobs.index.delayedCount),
  },
  {
    name: 'odradek_queue_retention_hold_ratio',
    type: 'gauge',
    help:
      'The bytes that are kept beyond retention for unfinished jobs, as a fraction of ' +
      'queue.retention.hold.bytes, in the fullest partition that this node leads. Above 1, ' +
      'that partition rejects new jobs.',
    collect: (source, emit) =>
      byQueue(source, emit, (most, { holdRatio }) => Math.max(most, holdRatio)),
  },
]

function byQueue(source: Source, emit: Emit, add: (value: number, one: QueuePartition) => number) {
  const values = new Map<string, number>()
  for (const partition of source.node.coordinators.shares.queues.all()) {
    const { topic } = partition.replica
    values.set(topic, add(values.get(topic) ?? 0, partition))
  }
  if (source.level !== 'none') for (const [topic, value] of values) emit({ topic }, value)
}

function sumByTopic(source: Source, emit: Emit, read: (partition: LedPartition) => number): void {
  if (source.level === 'none') return
  const sums = new Map<string, { labels: Labels; sum: number }>()
  for (const partition of source.node.coordinators.shares.fetches.partitions.all()) {
    const labels = { group: partition.key.groupId, topic: partition.replica.topic }
    const key = `${labels.topic} ${labels.group}`
    sums.set(key, { labels, sum: (sums.get(key)?.sum ?? 0) + read(partition) })
  }
  for (const { labels, sum } of sums.values()) emit(labels, sum)
}
