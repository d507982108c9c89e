import { errorName } from '../../base/wire/errors.ts'
import { MISMATCHES } from '../../kafka/coordinator/snapshots/log-table.ts'
import { STORE_OPERATIONS } from '../../kafka/coordinator/timed-kv.ts'
import { type Family, labelled, type Source, single } from './source.ts'

/** With more committed offsets than this, lag is reported per topic instead of per partition. */
const OFFSET_SERIES_MAX = 10_000

const GROUPS: readonly Family[] = [
  {
    name: 'odradek_groups',
    type: 'gauge',
    help: 'Number of groups coordinated by this node, by state and protocol.',
    collect({ node }, emit) {
      for (const { count, ...labels } of node.census.latest.counts) emit(labels, count)
    },
  },
  single(
    'odradek_unreported_groups',
    'gauge',
    'Number of groups without members that have no series, because this node has too many.',
    ({ node: { census } }) => census.latest.groupCount - census.latest.reported.size,
  ),
  {
    name: 'odradek_group_members',
    type: 'gauge',
    help: 'Number of members in the group.',
    *collect({ node }, emit) {
      for (const { groupId: group, memberCount } of node.census.latest.reported.values()) {
        emit({ group }, memberCount)
        yield
      }
    },
  },
  labelled(
    'odradek_group_rebalances_total',
    'counter',
    'Group rebalances started, by reason.',
    'reason',
    ({ node }) => Object.entries(node.groups.probe.rebalances),
  ),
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
    *collect({ node }, emit) {
      for (const { groupId: group, rebalancingMs } of node.census.latest.reported.values()) {
        if (rebalancingMs !== undefined) emit({ group }, rebalancingMs / 1000)
        yield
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
    *collect(source, emit) {
      if (!hasPartitionSeries(source)) return
      for (const lag of source.lags.all()) {
        const { group, topic, isShared } = lag
        for (const [index, offset] of isShared ? [] : lag.partitions()) {
          emit({ group, topic, partition: String(index) }, offset)
        }
        yield
      }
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
    *collect(source, emit) {
      const isByPartition = hasPartitionSeries(source)
      for (const lag of source.lags.all()) {
        const { group, topic, isShared, records: sum } = lag
        if (isByPartition && !isShared) {
          for (const [index, , records] of lag.partitions()) {
            if (records >= 0) emit({ group, topic, partition: String(index) }, records)
          }
        } else if (sum !== undefined) emit({ group, topic }, sum)
        yield
      }
    },
  },
  {
    name: 'odradek_group_lag_seconds',
    type: 'gauge',
    help: 'Age of the oldest record that a group has not committed or finished yet.',
    *collect({ lags, clock }, emit) {
      for (const lag of lags.all()) {
        const ageMs = lag.ageMs(clock.nowMs())
        if (ageMs !== undefined) emit({ group: lag.group, topic: lag.topic }, ageMs / 1000)
        yield
      }
    },
  },
  {
    name: 'odradek_group_uncommitted_records',
    type: 'gauge',
    help:
      'Upper bound of the lag in assigned partitions without a committed offset. The group may ' +
      'have read or skipped any number of these records.',
    collect({ level, node }, emit) {
      if (level === 'none') return
      for (const { records, ...labels } of node.health.trends?.groups.uncommitted() ?? [])
        emit(labels, records)
    },
  },
]

export const GROUP_FAMILIES: readonly Family[] = [...GROUPS, ...COORDINATOR, ...LAG]

function hasPartitionSeries({ level, node }: Source): boolean {
  const { reported, groupCount } = node.census.latest
  if (level !== 'partition' || reported.size < groupCount) return false
  let count = 0
  for (const { offsetCount } of reported.values()) count += offsetCount
  return count <= OFFSET_SERIES_MAX
}
