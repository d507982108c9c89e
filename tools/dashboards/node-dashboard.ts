/** The node dashboard: the activity and resource usage of each process. */
import { type DashboardPlan, query, type Variable } from './panels.ts'

const NODE: Variable = { name: 'instance', metric: 'odradek_node_info', label: 'instance' }

export const NODE_DASHBOARD: DashboardPlan = {
  uid: 'odradek-node',
  title: 'Odradek / Node',
  description: 'Resource usage, requests and connections of each node.',
  variables: [NODE],
  panels: [
    {
      title: 'CPU',
      kind: 'timeseries',
      unit: 'percentunit',
      description: 'CPU usage of all threads of the process, where 100% is one core.',
      queries: [
        query('rate(process_cpu_seconds_total{instance=~"$instance"}[1m])', '{{instance}}'),
      ],
    },
    {
      title: 'Event loop lag (p99)',
      kind: 'timeseries',
      unit: 's',
      redAt: 0.2,
      description: 'Any request to the node can be delayed by this long.',
      queries: [query('nodejs_eventloop_lag_p99_seconds{instance=~"$instance"}', '{{instance}}')],
    },
    {
      title: 'Memory',
      kind: 'timeseries',
      unit: 'bytes',
      description: 'Resident set size and V8 heap usage.',
      queries: [
        query('process_resident_memory_bytes{instance=~"$instance"}', '{{instance}} resident'),
        query('nodejs_heap_size_used_bytes{instance=~"$instance"}', '{{instance}} heap'),
      ],
    },
    {
      title: 'Garbage collection',
      kind: 'timeseries',
      unit: 'percentunit',
      description: 'Fraction of time spent in garbage collection.',
      queries: [
        query(
          'sum by (instance) (rate(nodejs_gc_duration_seconds_sum{instance=~"$instance"}[1m]))',
          '{{instance}}',
        ),
      ],
    },
    {
      title: 'Open file descriptors',
      kind: 'timeseries',
      unit: 'none',
      description: 'File descriptors in use, including sockets and segment files.',
      queries: [query('process_open_fds{instance=~"$instance"}', '{{instance}}')],
    },
    {
      title: 'Log fsync latency (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time that the disk takes to make records durable.',
      queries: [
        query(
          'histogram_quantile(0.99, sum by (instance, le) ' +
            '(rate(odradek_log_flush_seconds_bucket{instance=~"$instance"}[5m])))',
          '{{instance}}',
        ),
      ],
    },
    {
      title: 'Leaders and replicas',
      kind: 'timeseries',
      unit: 'none',
      description: 'Number of partition leaders and replicas on the node.',
      queries: [
        query('odradek_leaders{instance=~"$instance"}', '{{instance}} leaders'),
        query('odradek_replicas{instance=~"$instance"}', '{{instance}} replicas'),
      ],
    },
    {
      title: 'Delayed requests (purgatory)',
      kind: 'timeseries',
      unit: 'none',
      description: 'Requests waiting for replication, new records or other group members.',
      queries: [
        query('odradek_purgatory_size{instance=~"$instance"}', '{{instance}} {{operation}}'),
      ],
    },
    {
      title: 'Requests by API',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Requests per second.',
      queries: [
        query(
          'sum by (api) (rate(odradek_requests_total{instance=~"$instance"}[1m])) > 0',
          '{{api}}',
        ),
      ],
    },
    {
      title: 'Throttle time',
      kind: 'timeseries',
      unit: 's',
      description: 'Seconds of throttling imposed on clients per second, by quota type.',
      queries: [
        query(
          'sum by (quota) (rate(odradek_throttled_seconds_total{instance=~"$instance"}[5m]))',
          '{{quota}}',
        ),
      ],
    },
    {
      title: 'Closed connections',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Client connections closed or rejected per second, by reason.',
      queries: [
        query(
          'sum by (reason) (rate(odradek_connections_closed_total{instance=~"$instance"}[5m]))',
          '{{reason}}',
        ),
      ],
    },
    {
      title: 'Client software',
      kind: 'table',
      unit: 'none',
      description: 'Open connections by client software name and version (KIP-511).',
      queries: [
        query(
          'sum by (name, version) (odradek_client_software_connections{instance=~"$instance"})',
        ),
      ],
    },
    {
      title: 'Log corruption',
      kind: 'timeseries',
      unit: 'none',
      redAt: 1,
      description:
        'Corruptions by action. refused: corrupt records were not served. truncated: an ' +
        'incomplete write was removed, which is harmless.',
      queries: [
        query(
          'sum by (instance, action) (odradek_log_corruptions_total{instance=~"$instance"})',
          '{{instance}} {{action}}',
        ),
      ],
    },
  ],
}
