/** The dashboard for odradek/streams applications, which Prometheus must scrape too. */
import { type DashboardPlan, query, type Variable } from './panels.ts'

const APP: Variable = { name: 'app', metric: 'odradek_streams_rebalances_total', label: 'app' }

export const STREAMS: DashboardPlan = {
  uid: 'odradek-streams',
  title: 'Odradek / Streams',
  description: 'Throughput, lag and commits of stream processing applications.',
  variables: [APP],
  panels: [
    {
      title: 'Records consumed',
      kind: 'timeseries',
      unit: 'ops',
      width: 12,
      description: 'Records consumed per second, by topic.',
      queries: [
        query(
          'sum by (app, topic) (rate(odradek_streams_records_in_total{app=~"$app"}[1m]))',
          '{{app}} {{topic}}',
        ),
      ],
    },
    {
      title: 'Records produced',
      kind: 'timeseries',
      unit: 'ops',
      width: 12,
      description: 'Records produced per second, by topic, including changelog topics.',
      queries: [
        query(
          'sum by (app, topic) (rate(odradek_streams_records_out_total{app=~"$app"}[1m]))',
          '{{app}} {{topic}}',
        ),
      ],
    },
    {
      title: 'Lag in records',
      kind: 'timeseries',
      unit: 'short',
      width: 12,
      description: 'Input records not yet consumed, as of the last fetch.',
      queries: [
        query(
          'sum by (app, topic) (odradek_streams_input_lag_records{app=~"$app"})',
          '{{app}} {{topic}}',
        ),
      ],
    },
    {
      title: 'Commit latency (p99)',
      kind: 'timeseries',
      unit: 's',
      width: 12,
      description: 'Duration of a commit, which adds to the delay before results are visible.',
      queries: [
        query(
          'histogram_quantile(0.99, ' +
            'sum by (app, le) (rate(odradek_streams_commit_seconds_bucket{app=~"$app"}[5m])))',
          '{{app}}',
        ),
      ],
    },
    {
      title: 'Dropped records',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Records dropped per second because they were late or had a null value.',
      queries: [
        query(
          'sum by (app, operator, reason) ' +
            '(rate(odradek_streams_dropped_records_total{app=~"$app"}[5m]))',
          '{{operator}} {{reason}}',
        ),
      ],
    },
    {
      title: 'Stuck functions',
      kind: 'table',
      unit: 's',
      description:
        'User functions that have spent over 30 seconds on one record. Later records of that ' +
        'partition produce no output until the function returns.',
      queries: [query('odradek_streams_stuck_seconds{app=~"$app"}')],
    },
    {
      title: 'Rebalances',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Rebalances per second. One occurs whenever a process joins or leaves.',
      queries: [
        query('sum by (app) (rate(odradek_streams_rebalances_total{app=~"$app"}[5m]))', '{{app}}'),
      ],
    },
  ],
}
