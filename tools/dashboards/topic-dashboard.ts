/** The topic dashboard: throughput, size and partition balance. */
import { type DashboardPlan, query, type Variable } from './panels.ts'

const TOPIC: Variable = { name: 'topic', metric: 'odradek_topic_records_in_total', label: 'topic' }

export const TOPIC_DASHBOARD: DashboardPlan = {
  uid: 'odradek-topic',
  title: 'Odradek / Topic',
  description: 'Throughput, size and partition balance of each topic.',
  variables: [TOPIC],
  panels: [
    {
      title: 'Records produced per second, by partition',
      kind: 'timeseries',
      unit: 'ops',
      width: 12,
      isStacked: true,
      description: 'Throughput of each partition, as reported by its leader.',
      queries: [
        query(
          'sum by (topic, partition) ' +
            '(rate(odradek_partition_records_in_total{topic=~"$topic"}[1m]))',
          '{{topic}}-{{partition}}',
        ),
      ],
    },
    {
      title: 'Partition skew',
      kind: 'timeseries',
      unit: 'none',
      width: 12,
      description: 'Throughput of the busiest partition divided by the mean. 1 means an even load.',
      queries: [
        query(
          'max by (topic) (rate(odradek_partition_records_in_total{topic=~"$topic"}[5m])) / ' +
            '(avg by (topic) (rate(odradek_partition_records_in_total{topic=~"$topic"}[5m])) > 0)',
          '{{topic}}',
        ),
      ],
    },
    {
      title: 'Log size',
      kind: 'timeseries',
      unit: 'bytes',
      isStacked: true,
      description: 'Total size of all replicas of the topic.',
      queries: [query('sum by (topic) (odradek_log_size_bytes{topic=~"$topic"})', '{{topic}}')],
    },
    {
      title: 'Retained offsets',
      kind: 'timeseries',
      unit: 'short',
      description: 'High watermark minus log start offset, summed over the partitions.',
      queries: [
        query(
          'sum by (topic) (odradek_partition_high_watermark{topic=~"$topic"} - ' +
            'odradek_partition_log_start_offset{topic=~"$topic"})',
          '{{topic}}',
        ),
      ],
    },
    {
      title: 'Minimum ISR size',
      kind: 'timeseries',
      unit: 'none',
      description: 'Smallest number of in-sync replicas of any partition of the topic.',
      queries: [query('min by (topic) (odradek_partition_isr_size{topic=~"$topic"})', '{{topic}}')],
    },
    {
      title: 'Compression codecs',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Batches produced per second, by compression codec.',
      queries: [
        query(
          'sum by (codec) (rate(odradek_topic_batches_in_total{topic=~"$topic"}[5m]))',
          '{{codec}}',
        ),
      ],
    },
    {
      title: 'Rejected records',
      kind: 'timeseries',
      unit: 'ops',
      description: 'Records rejected per second, by reason.',
      queries: [
        query(
          'sum by (topic, reason) ' +
            '(rate(odradek_topic_rejected_records_total{topic=~"$topic"}[5m]))',
          '{{topic}} {{reason}}',
        ),
      ],
    },
    {
      title: 'Bytes in and out',
      kind: 'timeseries',
      unit: 'Bps',
      description: 'Bytes produced and consumed per second, by topic.',
      queries: [
        query(
          'sum by (topic) (rate(odradek_topic_bytes_in_total{topic=~"$topic"}[1m]))',
          '{{topic}} in',
        ),
        query(
          'sum by (topic) (rate(odradek_topic_bytes_out_total{topic=~"$topic"}[1m]))',
          '{{topic}} out',
        ),
      ],
    },
    {
      title: 'Log segments',
      kind: 'timeseries',
      unit: 'none',
      description: 'Number of log segments across all replicas of the topic.',
      queries: [query('sum by (topic) (odradek_log_segments{topic=~"$topic"})', '{{topic}}')],
    },
  ],
}
