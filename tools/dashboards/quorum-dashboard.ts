/** The quorum dashboard: the metadata log, its leader, and RPCs between nodes. */
import { type DashboardPlan, query, type Variable } from './panels.ts'

const NODE: Variable = { name: 'instance', metric: 'odradek_node_info', label: 'instance' }

export const QUORUM: DashboardPlan = {
  uid: 'odradek-quorum',
  title: 'Odradek / Quorum',
  description: 'The Raft metadata quorum, replication and RPCs between nodes.',
  variables: [NODE],
  panels: [
    {
      title: 'Quorum leader',
      kind: 'state-timeline',
      unit: 'none',
      width: 12,
      description: 'The value is 1 while the node is the quorum leader and active controller.',
      queries: [query('odradek_controller_active', '{{instance}}')],
    },
    {
      title: 'Raft term',
      kind: 'timeseries',
      unit: 'none',
      width: 12,
      description: 'The term (leader epoch) increases with every election.',
      queries: [query('odradek_raft_term', '{{instance}}')],
    },
    {
      title: 'Applied metadata offset',
      kind: 'timeseries',
      unit: 'short',
      description: 'Last offset of the metadata log that each node has applied.',
      queries: [query('odradek_raft_applied_index', '{{instance}}')],
    },
    {
      title: 'Metadata apply lag',
      kind: 'timeseries',
      unit: 'short',
      redAt: 100,
      description: 'Committed metadata log entries that the node has not applied yet.',
      queries: [query('odradek_metadata_lag_entries', '{{instance}}')],
    },
    {
      title: 'Voter lag',
      kind: 'timeseries',
      unit: 'short',
      description: 'Metadata log entries by which each voter lags behind the quorum leader.',
      queries: [query('odradek_raft_peer_lag_entries', 'node {{peer}}')],
    },
    {
      title: 'Metadata commit rate',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Metadata records committed per second.',
      queries: [query('max(deriv(odradek_raft_commit_index[1m]))', 'records')],
    },
    {
      title: 'Nodes by state',
      kind: 'timeseries',
      unit: 'none',
      description: 'Number of active, fenced and draining nodes, as reported by the controller.',
      queries: [query('odradek_controller_nodes', '{{state}}')],
    },
    {
      title: 'ISR shrinks and expansions',
      kind: 'timeseries',
      unit: 'ops',
      description: 'ISR changes per second.',
      queries: [query('sum by (change) (rate(odradek_isr_changes_total[5m]))', '{{change}}')],
    },
    {
      title: 'Follower lag in seconds',
      kind: 'timeseries',
      unit: 's',
      description: 'Time since each follower was last caught up, for its slowest partition.',
      queries: [query('max by (follower) (odradek_replica_lag_seconds)', 'node {{follower}}')],
    },
    {
      title: 'Heartbeat round-trip time (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time from a heartbeat of the quorum leader until the peer responds.',
      queries: [quantile('odradek_raft_peer_rtt_seconds', 'peer', 'node {{peer}}')],
    },
    {
      title: 'Metadata log fsync latency (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Every metadata change waits for an fsync on a majority of the voters.',
      queries: [quantile('odradek_raft_fsync_seconds', 'instance', '{{instance}}')],
    },
    {
      title: 'Proposal latency (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time from proposing a metadata change until the quorum leader applies it.',
      queries: [quantile('odradek_raft_proposal_seconds', 'instance', '{{instance}}')],
    },
    {
      title: 'Raft elections',
      kind: 'timeseries',
      unit: 'none',
      description: 'Elections and failed pre-votes in the last five minutes, by result.',
      queries: [
        query('sum by (result) (increase(odradek_raft_elections_total[5m]))', '{{result}}'),
      ],
    },
    {
      title: 'Metadata snapshots',
      kind: 'timeseries',
      unit: 'none',
      description: 'Snapshots taken, sent and installed in the last hour.',
      queries: [
        query('sum by (direction) (increase(odradek_raft_snapshots_total[1h]))', '{{direction}}'),
      ],
    },
    {
      title: 'RPC latency (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Latency of RPCs between nodes, including failed ones, by method.',
      queries: [quantile('odradek_rpc_client_seconds', 'method', '{{method}}')],
    },
    {
      title: 'RPC errors',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Failed RPCs and streams between nodes per second, by method and error code.',
      queries: [
        query('sum by (method, code) (rate(odradek_rpc_errors_total[5m]))', '{{method}}: {{code}}'),
      ],
    },
  ],
}

function quantile(metric: string, by: string, legend: string) {
  const rates = `sum by (${by}, le) (rate(${metric}_bucket[5m]))`
  return query(`histogram_quantile(0.99, ${rates})`, legend)
}
