/** Metrics for the consumer groups that this node coordinates, including their lag. */
import type { Labels } from '../../base/metrics.ts'
import { errorName } from '../../base/wire/errors.ts'
import { MISMATCHES } from '../../kafka/coordinator/snapshots/log-table.ts'
import { STORE_OPERATIONS } from '../../kafka/coordinator/timed-kv.ts'
import { type Emit, type Family, type Source, single } from './source.ts'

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
      for (const one of committed(source)) emit(labelsOf(one), one.offset)
    },
  },
  {
    name: 'odradek_group_lag_records',
    type: 'gauge',
    help:
      'Consumer lag: records between the committed offset of the group and the last stable ' +
      'offset, or the high watermark if the group is past that or a transaction has blocked it ' +
      'for a minute; 0 if only transaction markers and aborted records remain. Before the first ' +
      'commit, the records since the assignment. For a share group, the unfinished records.',
    collect(source, emit) {
      if (source.level === 'none') return
      for (const { labels, records } of shareLags(source)) emit(labels, records)
      if (hasPartitionSeries(source)) {
        for (const one of positions(source)) if (one.lag !== undefined) emit(labelsOf(one), one.lag)
        return
      }
      byTopic(positions(source), ({ lag }) => lag, add, emit)
    },
  },
  {
    name: 'odradek_group_lag_seconds',
    type: 'gauge',
    help: 'Age of the oldest record that a group has not committed or finished yet.',
    collect(source, emit) {
      if (source.level === 'none') return
      for (const { labels, ageMs } of shareLags(source)) emit(labels, ageMs / 1000)
      byTopic(positions(source), ({ ageMs }) => ageMs && ageMs / 1000, Math.max, emit)
    },
  },
  {
    name: 'odradek_group_uncommitted_records',
    type: 'gauge',
    help:
      'Records in the assigned partitions in which the group has no committed offset. It may ' +
      'have read or skipped any number of them.',
    collect(source, emit) {
      if (source.level !== 'none') byTopic(uncommitted(source), (one) => one.lagAtMost, add, emit)
    },
  },
]

export const GROUP_FAMILIES: readonly Family[] = [...GROUPS, ...COORDINATOR, ...LAG]

/** The lag and the age are undefined if no replica of the partition has responded. */
interface Position {
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly lag: number | undefined
  readonly ageMs: number | undefined
}

const add = (a: number, b: number): number => a + b

function labelsOf({ group, topic, partition }: Omit<Position, 'lag' | 'ageMs'>): Labels {
  return { group, topic, partition: String(partition) }
}

function* committed({ node }: Source) {
  for (const { groupId: group, offsets } of node.groups.stats()) {
    for (const [topic, partitions] of offsets) {
      for (const [partition, { offset }] of partitions) yield { group, topic, partition, offset }
    }
  }
}

function* uncommitted({ node, diagnosis }: Source) {
  for (const { groupId: group, offsets } of node.groups.stats()) {
    for (const one of diagnosis?.groups.uncommitted(group) ?? []) {
      if (offsets.get(one.topic)?.has(one.partition) !== true) yield { ...one, group }
    }
  }
}

function* positions(source: Source): Generator<Position> {
  for (const { group, topic, partition, offset } of committed(source)) {
    const lag = source.lags.records(group, topic, partition, offset)
    const ageMs = lag && source.lags.ageMs(group, topic, partition, offset)
    yield { group, topic, partition, lag, ageMs }
  }
  yield* uncommitted(source)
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

/** Emits one series for each group and topic in which a value is known. */
function byTopic<T extends Position>(
  rows: Iterable<T>,
  read: (row: T) => number | undefined,
  combine: (a: number, b: number) => number,
  emit: Emit,
): void {
  const groups = new Map<string, Map<string, number>>()
  for (const row of rows) {
    const value = read(row)
    if (value === undefined) continue
    const topics = groups.get(row.group) ?? new Map<string, number>()
    groups.set(row.group, topics.set(row.topic, combine(topics.get(row.topic) ?? 0, value)))
  }
  for (const [group, topics] of groups) {
    for (const [topic, value] of topics) emit({ group, topic }, value)
  }
}
