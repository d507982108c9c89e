/** The cluster dashboard: overall health and throughput. */
import { type DashboardPlan, query } from './panels.ts'

export const CLUSTER: DashboardPlan = {
  uid: 'odradek-cluster',
  title: 'Odradek / Cluster',
  description: 'Health and throughput of the cluster.',
  variables: [],
  panels: [
    {
      title: 'Findings',
      kind: 'table',
      unit: 's',
      width: 24,
      description: 'The problems that the nodes report, and their durations. Empty if all is well.',
      queries: [
        query('max by (severity, kind, resource, broker, group) (odradek_finding_seconds)'),
      ],
    },
    {
      title: 'Verified nodes',
      kind: 'state-timeline',
      unit: 'none',
      description: '1 if a client can use the node. This needs odradek cluster verify --watch.',
      queries: [query('min by (broker) (odradek_verify_success)', 'node {{broker}}')],
    },
    {
      title: 'Verified latency',
      kind: 'timeseries',
      unit: 's',
      description: 'The slowest step of odradek cluster verify --watch on each node.',
      queries: [query('max by (broker) (odradek_verify_latency_seconds)', 'node {{broker}}')],
    },
    {
      title: 'Consumer delay',
      kind: 'timeseries',
      unit: 's',
      description: 'Age of the oldest unread record of the ten groups that are furthest behind.',
      queries: [query('topk(10, max by (group) (odradek_group_lag_seconds))', '{{group}}')],
    },
    {
      title: 'Request errors',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Error responses per second, by API and Kafka error name.',
      queries: [
        query('sum by (api, error) (rate(odradek_request_errors_total[5m]))', '{{api}} {{error}}'),
      ],
    },
    {
      title: 'Produce latency (p50 and p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time from receiving a Produce request until its response is sent.',
      queries: quantiles('Produce'),
    },
    {
      title: 'Fetch latency (p50 and p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time to respond to a Fetch request, including the wait for new records.',
      queries: quantiles('Fetch'),
    },
    {
      title: 'Transactions per second',
      kind: 'timeseries',
      unit: 'ops',
      width: 12,
      description: 'Committed transactions, and aborted ones by reason.',
      queries: [
        query('sum(rate(odradek_transactions_committed_total[1m]))', 'committed'),
        query(
          'sum by (reason) (rate(odradek_transactions_aborted_total[1m]))',
          'aborted: {{reason}}',
        ),
      ],
    },
    {
      title: 'Oldest open transaction',
      kind: 'timeseries',
      unit: 's',
      width: 12,
      description: 'Consumers with read_committed wait this long in its partitions.',
      queries: [query('max(odradek_transaction_oldest_open_seconds)', 'age')],
    },
    {
      title: 'Nodes up',
      kind: 'stat',
      unit: 'none',
      width: 4,
      description: 'Number of nodes that respond to Prometheus scrapes.',
      queries: [query('count(odradek_node_info)')],
    },
    {
      title: 'Active controllers',
      kind: 'stat',
      unit: 'none',
      width: 4,
      redAt: 2,
      description: 'A healthy cluster has exactly one active controller.',
      queries: [query('sum(odradek_controller_active)')],
    },
    {
      title: 'Offline partitions',
      kind: 'stat',
      unit: 'none',
      width: 4,
      redAt: 1,
      description: 'Partitions without a leader. Clients cannot produce to or consume from them.',
      queries: [query('sum(odradek_controller_offline_partitions)')],
    },
    {
      title: 'Under-replicated',
      kind: 'stat',
      unit: 'none',
      width: 4,
      redAt: 1,
      description: 'Partitions with fewer in-sync replicas than assigned replicas.',
      queries: [query('sum(odradek_partitions_under_replicated)')],
    },
    {
      title: 'Below min.insync.replicas',
      kind: 'stat',
      unit: 'none',
      width: 4,
      redAt: 1,
      description: 'Partitions that reject writes with acks=all because their ISR is too small.',
      queries: [query('sum(odradek_partitions_under_min_isr)')],
    },
    {
      title: 'Connections',
      kind: 'stat',
      unit: 'none',
      width: 4,
      description: 'Open client connections.',
      queries: [query('sum(odradek_connections)')],
    },
    {
      title: 'Records produced per second, by topic',
      kind: 'timeseries',
      unit: 'ops',
      width: 12,
      isStacked: true,
      description: 'Topics are stacked, so the top line is the throughput of the cluster.',
      queries: [query('sum by (topic) (rate(odradek_topic_records_in_total[1m]))', '{{topic}}')],
    },
    {
      title: 'Bytes in and out',
      kind: 'timeseries',
      unit: 'Bps',
      width: 12,
      description: 'Bytes produced and consumed per second.',
      queries: [
        query('sum(rate(odradek_topic_bytes_in_total[1m]))', 'in'),
        query('sum(rate(odradek_topic_bytes_out_total[1m]))', 'out'),
      ],
    },
    {
      title: 'Replication bytes per byte produced',
      kind: 'timeseries',
      unit: 'none',
      width: 12,
      description: 'This is normally close to the replication factor minus one.',
      queries: [
        query(
          'sum(rate(odradek_replication_bytes_total{direction="sent"}[1m])) / ' +
            '(sum(rate(odradek_topic_bytes_in_total[1m])) > 0)',
          'ratio',
        ),
      ],
    },
    {
      title: 'Disk usage',
      kind: 'timeseries',
      unit: 'percentunit',
      width: 12,
      redAt: 0.85,
      description: 'Usage of the file system of each log directory. A full disk rejects writes.',
      queries: [
        query('1 - odradek_disk_free_bytes / odradek_disk_size_bytes', '{{instance}} {{dir}}'),
      ],
    },
  ],
}

function quantiles(api: string) {
  const buckets = `sum by (le) (rate(odradek_request_duration_seconds_bucket{api="${api}"}[5m]))`
  return [
    query(`histogram_quantile(0.5, ${buckets})`, 'p50'),
    query(`histogram_quantile(0.99, ${buckets})`, 'p99'),
  ]
}
