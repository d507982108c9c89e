/** The consumer group dashboard: lag, membership and rebalances. */
import { type DashboardPlan, query, type Variable } from './panels.ts'

const GROUP: Variable = { name: 'group', metric: 'odradek_group_members', label: 'group' }

export const GROUPS: DashboardPlan = {
  uid: 'odradek-groups',
  title: 'Odradek / Groups',
  description: 'Lag, membership and rebalances of consumer groups.',
  variables: [GROUP],
  panels: [
    {
      title: 'Lag in records',
      kind: 'timeseries',
      unit: 'short',
      width: 12,
      description:
        'Records between the committed offset and the last stable offset, or all before a commit.',
      queries: [
        query(
          'sum by (group, topic) (odradek_group_lag_records{group=~"$group"}) or ' +
            'sum by (group, topic) (odradek_group_uncommitted_records{group=~"$group"})',
          '{{group}} {{topic}}',
        ),
      ],
    },
    {
      title: 'Lag in seconds',
      kind: 'timeseries',
      unit: 's',
      width: 12,
      description: 'Age of the oldest record that the group has not committed.',
      queries: [
        query(
          'max by (group, topic) (odradek_group_lag_seconds{group=~"$group"})',
          '{{group}} {{topic}}',
        ),
      ],
    },
    {
      id: 4,
      title: 'Members',
      kind: 'timeseries',
      unit: 'none',
      description: 'Number of members in each group.',
      queries: [query('sum by (group) (odradek_group_members{group=~"$group"})', '{{group}}')],
    },
    {
      id: 5,
      title: 'Rebalances',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Rebalances per second, by reason.',
      queries: [query('sum by (reason) (rate(odradek_group_rebalances_total[5m]))', '{{reason}}')],
    },
    {
      id: 6,
      title: 'Rebalances in progress',
      kind: 'timeseries',
      unit: 's',
      description: 'How long each group has been rebalancing. Empty if all groups are stable.',
      queries: [
        query('max by (group) (odradek_group_rebalancing_seconds{group=~"$group"})', '{{group}}'),
      ],
    },
    {
      id: 7,
      title: 'Groups by state',
      kind: 'table',
      unit: 'none',
      description: 'Number of groups across all coordinators, by state and protocol.',
      queries: [query('sum by (state, protocol) (odradek_groups)')],
    },
    {
      id: 8,
      title: 'Offset commits',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Partition offset commits per second, by result.',
      queries: [query('sum by (result) (rate(odradek_offset_commits_total[1m]))', '{{result}}')],
    },
    {
      id: 9,
      title: 'Rebalance duration (p99)',
      kind: 'timeseries',
      unit: 's',
      description: 'Time from the start of a rebalance until the assignment is complete.',
      queries: [
        query(
          'histogram_quantile(0.99, sum by (le) ' +
            '(rate(odradek_group_rebalance_seconds_bucket[10m])))',
          'p99',
        ),
      ],
    },
    {
      id: 10,
      title: 'Share groups: acknowledgements',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Records that share consumers acknowledge per second, by type.',
      queries: [
        query('sum by (type) (rate(odradek_share_acknowledgements_total[1m]))', '{{type}}'),
      ],
    },
    {
      id: 11,
      title: 'Share groups: records in flight',
      kind: 'timeseries',
      unit: 'short',
      description: 'Unfinished records on the partition leaders, by state.',
      queries: [
        query(
          'sum by (group, state) (odradek_share_in_flight_records{group=~"$group"})',
          '{{group}} {{state}}',
        ),
      ],
    },
    {
      id: 12,
      title: 'Share groups: failures',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Records per second that were retried, abandoned or given up.',
      queries: [
        query('sum(rate(odradek_share_deliveries_total{attempt="retry"}[1m]))', 'retried'),
        query('sum(rate(odradek_share_abandoned_records_total[1m]))', 'abandoned'),
        query('sum(rate(odradek_share_exhausted_records_total[1m]))', 'delivery limit'),
        query('sum(rate(odradek_share_dead_letters_total[1m]))', 'dead-lettered'),
      ],
    },
  ],
}
