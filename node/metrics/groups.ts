/** Metrics for the consumer groups that this node coordinates, including their lag. */
import type { Labels } from '../../base/metrics.ts'
import { errorName } from '../../base/wire/errors.ts'
import type { GroupStats } from '../../kafka/coordinator/group/group-reads.ts'
import { MISMATCHES } from '../../kafka/coordinator/snapshots/log-table.ts'
import { STORE_OPERATIONS } from '../../kafka/coordinator/timed-kv.ts'
import { type Family, type Source, single } from './source.ts'

/** With more committed offsets than this, lag is reported per topic instead of per partition. */
const OFFSET_SERIES_MAX = 10_000

const GROUPS: readonly Family[] = [
  {
    name: 'odradek_groups',
    type: 'gauge',
    help: 'Number of groups coordinated by this node, by state and protocol.',
    collect({ node }, emit) {
      const counts = new Map<string, { labels: Labels; count: number }>()
      for (const { state, kind } of node.groups.stats()) {
        const key = `${state} ${kind}`
        const row = counts.get(key) ?? { labels: { state, protocol: kind }, count: 0 }
        row.count++
        counts.set(key, row)
      }
      for (const { labels, count } of counts.values()) emit(labels, count)
    },
  },
  {
    name: 'odradek_group_members',
    type: 'gauge',
    help: 'Number of members in the group.',
    collect({ node }, emit) {
      for (const { groupId: group, memberCount } of node.groups.stats()) {
        emit({ group }, memberCount)
      }
    },
  },
  {
    name: 'odradek_group_rebalances_total',
    type: 'counter',
    help: 'Group rebalances started, by reason.',
    collect({ node }, emit) {
      for (const [reason, count] of Object.entries(node.groups.probe.rebalances)) {
        emit({ reason }, count)
      }
    },
  },
  {
    name: 'odradek_group_rebalance_seconds',
    type: 'histogram',
    help: 'Duration of a group rebalance, from its start until the assignment is complete.',
    collect: ({ node }, emit) => emit({}, node.groups.probe.rebalanceSeconds),
  },
  {
    name: 'odradek_group_rebalancing_seconds',
    type: 'gauge',
    help: 'How long the group has been rebalancing. Stable and empty groups have no series.',
    collect({ node }, emit) {
      for (const { groupId: group, rebalancingMs } of node.groups.stats()) {
        if (rebalancingMs !== undefined) emit({ group }, rebalancingMs / 1000)
      }
    },
  },
  {
    name: 'odradek_offset_commits_total',
    type: 'counter',
    help: 'Partition offset commits, by result: ok or the name of the error.',
    collect({ node }, emit) {
      for (const [code, count] of node.groups.probe.commits) {
        emit({ result: code === 0 ? 'ok' : errorName(code) }, count)
      }
    },
  },
]

const COORDINATOR: readonly Family[] = [
  {
    name: 'odradek_coordinator_load_seconds',
    type: 'histogram',
    help: 'Time to load the groups of a partition of __consumer_offsets.',
    collect: ({ node }, emit) => emit({}, node.groups.probe.loadSeconds),
  },
  single(
    'odradek_coordinator_table_loads_total',
    'counter',
    'Coordinator loads that started from the local state table and replayed only the ' +
      'rest of the log.',
    ({ node }) => node.tables.probe.loads,
  ),
  {
    name: 'odradek_coordinator_tables_dropped_total',
    type: 'counter',
    help:
      'Coordinator state tables that failed validation and were discarded for rebuilding, ' +
      'by reason.',
    collect({ node }, emit) {
      for (const reason of MISMATCHES) emit({ reason }, node.tables.probe.dropped.get(reason) ?? 0)
    },
  },
  {
    name: 'odradek_store_op_seconds',
    type: 'histogram',
    help:
      'Duration of operations on the key-value store under state/, by operation. iterate ' +
      'covers a whole scan, including the processing of its rows.',
    collect({ node }, emit) {
      for (const op of STORE_OPERATIONS) emit({ op }, node.tables.probe.storeSeconds[op])
    },
  },
  single(
    'odradek_coordinator_loads_failed_total',
    'counter',
    'Partitions of __consumer_offsets whose groups could not be loaded.',
    ({ node }) => node.groups.probe.loadsFailed,
  ),
  single(
    'odradek_coordinator_appends_failed_total',
    'counter',
    'Failed appends of group state or offsets to __consumer_offsets.',
    ({ node }) => node.groups.probe.appendsFailed,
  ),
  single(
    'odradek_group_offsets_expired_total',
    'counter',
    'Committed offsets deleted because their retention period expired.',
    ({ node }) => node.groups.probe.offsetsExpired,
  ),
]

const LAG: readonly Family[] = [
  {
    name: 'odradek_group_committed_offset',
    type: 'gauge',
    help: 'Committed offset of the group, which is the next offset that it will consume.',
    collect(source, emit) {
      if (!hasPartitionSeries(source)) return
      for (const { labels, offset } of committed(source)) emit(labels, offset)
    },
  },
  {
    name: 'odradek_group_lag_records',
    type: 'gauge',
    help:
      'Consumer lag: records between the committed offset of the group and the last stable ' +
      'offset, or the high watermark if the group is past that or a transaction has blocked it ' +
      'for a minute; 0 if only transaction markers and aborted records remain. For a share ' +
      'group, the unfinished records of each topic.',
    collect(source, emit) {
      if (source.level === 'none') return
      for (const { labels, records } of shareLags(source)) emit(labels, records)
      if (hasPartitionSeries(source)) {
        for (const { labels, lag } of committed(source)) if (lag !== undefined) emit(labels, lag)
        return
      }
      for (const [labels, lag] of sumsByTopic(source)) emit(labels, lag)
    },
  },
  {
    name: 'odradek_group_lag_seconds',
    type: 'gauge',
    help: 'Age of the oldest record that a group has not committed or finished yet.',
    collect(source, emit) {
      if (source.level === 'none') return
      for (const { labels, ageMs } of shareLags(source)) emit(labels, ageMs / 1000)
      for (const group of source.node.groups.stats()) {
        for (const topic of group.offsets.keys()) {
          const ageMs = oldestMs(source, group, topic)
          if (ageMs !== undefined) emit({ group: group.groupId, topic }, ageMs / 1000)
        }
      }
    },
  },
  {
    name: 'odradek_group_uncommitted_records',
    type: 'gauge',
    help:
      'Upper bound of the lag in assigned partitions without a committed offset. The group may ' +
      'have read or skipped any number of these records.',
    collect({ level, diagnosis }, emit) {
      if (level === 'none') return
      for (const { records, ...labels } of diagnosis?.groups.uncommitted() ?? [])
        emit(labels, records)
    },
  },
]

export const GROUP_FAMILIES: readonly Family[] = [...GROUPS, ...COORDINATOR, ...LAG]

interface Committed {
  readonly labels: Labels
  readonly offset: number
  /** Undefined if no replica of the partition has responded. */
  readonly lag: number | undefined
}

function* committed({ node, lags }: Source): Generator<Committed> {
  for (const { groupId: group, offsets } of node.groups.stats()) {
    for (const [topic, partitions] of offsets) {
      for (const [index, { offset }] of partitions) {
        const labels = { group, topic, partition: String(index) }
        yield { labels, offset, lag: lags.records(group, topic, index, offset) }
      }
    }
  }
}

function* shareLags({ lags, clock }: Source) {
  for (const [group, positions] of lags.ofShareGroups) {
    const topics = new Map<string, { labels: Labels; records: number; ageMs: number }>()
    for (const { topic, lag, oldestTimestampMs: oldestMs } of positions) {
      const sum = topics.get(topic) ?? { labels: { group, topic }, records: 0, ageMs: 0 }
      sum.records += lag
      if (oldestMs >= 0) sum.ageMs = Math.max(sum.ageMs, clock.nowMs() - oldestMs)
      topics.set(topic, sum)
    }
    yield* topics.values()
  }
}

function hasPartitionSeries(source: Source): boolean {
  if (source.level !== 'partition') return false
  let count = 0
  for (const { offsets } of source.node.groups.stats()) {
    for (const partitions of offsets.values()) count += partitions.size
  }
  return count <= OFFSET_SERIES_MAX
}

function* sumsByTopic({ node, lags }: Source): Generator<[Labels, number]> {
  for (const { groupId: group, offsets } of node.groups.stats()) {
    for (const [topic, partitions] of offsets) {
      let sum: number | undefined
      for (const [index, { offset }] of partitions) {
        const lag = lags.records(group, topic, index, offset)
        if (lag !== undefined) sum = (sum ?? 0) + lag
      }
      if (sum !== undefined) yield [{ group, topic }, sum]
    }
  }
}

/** Returns the age of the oldest unread record: 0 if there is none, undefined if unknown. */
function oldestMs(
  { lags }: Source,
  { groupId, offsets }: GroupStats,
  topic: string,
): number | undefined {
  let oldest: number | undefined
  for (const [index, { offset }] of offsets.get(topic) ?? []) {
    const ageMs = lags.ageMs(groupId, topic, index, offset)
    if (ageMs !== undefined && (oldest === undefined || ageMs > oldest)) oldest = ageMs
  }
  return oldest
}
