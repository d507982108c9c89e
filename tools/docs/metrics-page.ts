/**
 * Generates docs/reference/metrics.md from the metric families that a node serves at `/metrics`.
 */
import { verifyFamilies } from '../../cli/verify/metrics.ts'
import { FAMILIES } from '../../node/metrics/all.ts'

const HEAD = `# Metrics

Every node serves the metrics on this page at \`/metrics\`, in the Prometheus text format, together
with the standard \`process_*\` and \`nodejs_*\` metrics of prom-client. \`/metrics/kafka\` serves
metrics under the names that Kafka dashboards expect from kafka_exporter and the JMX exporter.
Recording rules, alerts and dashboards are in [deploy](../../deploy/README.md).

Metric names are stable across releases. The units are seconds, bytes and records, and the names of
counters end in \`_total\`.

Only the leader of a partition reports its traffic and offsets, so a sum over all nodes is correct
at any replication factor. For example, \`sum(rate(odradek_topic_records_in_total[1m]))\` is the
throughput of the cluster in records per second. The setting \`metrics.partition.level\` controls
whether series are reported per partition, per topic or not at all.

Connections that fail to authenticate are counted in \`odradek_connections_closed_total\` with
\`reason="denied"\`, and authorization errors in \`odradek_request_errors_total\`. There are no
metrics for replica fetch requests, because a leader streams records to its followers; use
\`odradek_replica_lag_seconds\` to monitor replication.

This page is generated from the definitions in \`node/metrics/\`. After changing them, run
\`npm run docs:write\`.

| Family | Type | Meaning |
| --- | --- | --- |
`

export function metricsPage(): string {
  const rows = FAMILIES.map(
    ({ name, type, help }) => `| ${name} | ${type} | ${help.replaceAll('|', '\\|')} |\n`,
  )
  const ofVerify = verifyFamilies(() => undefined).map(
    ({ name, help }) => `- \`${name}\`: ${help}\n`,
  )
  const lead = '[`odradek cluster verify --watch`](verify.md) serves these gauges:'
  return `${HEAD}${rows.join('')}\n${lead}\n\n${ofVerify.join('')}`
}
