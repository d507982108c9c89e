/** The findings of this node. The health families have those of `odradek cluster health`. */
import { LISTED_PER_KIND_MAX, WARNING_KINDS } from '../health/findings/finding.ts'
import type { Family } from './source.ts'

const NAMED_TOPICS = 10

export const HEALTH_FAMILIES: readonly Family[] = [
  {
    name: 'odradek_findings',
    type: 'gauge',
    help: 'Number of findings of all kinds that this node reports, by severity.',
    collect({ node: { health } }, emit) {
      const counts = { critical: 0, warning: 0, info: 0 }
      for (const { severity } of health.trends?.exported() ?? []) counts[severity]++
      for (const [severity, count] of Object.entries(counts)) emit({ severity }, count)
    },
  },
  {
    name: 'odradek_finding_seconds',
    type: 'gauge',
    help:
      'Duration of each finding, or 0 if it is unknown, by kind, severity and resource, and by ' +
      'broker, topic, group, client and condition where they apply.',
    *collect({ node: { health } }, emit) {
      const seen = new Set<string>()
      for (const finding of health.trends?.exported() ?? []) {
        const { kind, severity, resource, subject, conditions, topics = [], durationMs } = finding
        const { node, topic, group, clientHost } = subject
        const labels = {
          kind,
          severity,
          resource,
          ...(node !== undefined && { broker: String(node) }),
          ...(topic !== undefined && { topic }),
          ...(group !== undefined && { group }),
          ...(clientHost !== undefined && { client: clientHost }),
        }
        // The series without a topic remains for a scraper who may not describe the topics.
        const series = [
          ...(conditions?.map((condition) => ({ ...labels, condition })) ?? [labels]),
          ...topics.slice(0, NAMED_TOPICS).map((name) => ({ ...labels, topic: name })),
        ]
        for (const one of series) {
          const key = JSON.stringify(one)
          if (!seen.has(key)) emit(one, durationMs / 1000)
          seen.add(key)
        }
        yield
      }
    },
  },
  {
    name: 'odradek_health_findings',
    type: 'gauge',
    help: 'Number of health findings on this node, by kind.',
    collect({ node }, emit) {
      for (const [kind, count] of Object.entries(node.health.report().counts)) emit({ kind }, count)
    },
  },
  {
    name: 'odradek_health_finding_seconds',
    type: 'gauge',
    help:
      `Duration of each health finding, by kind, resource and topic, for up to ` +
      `${LISTED_PER_KIND_MAX} findings of a kind. The label offsets lists corrupt ranges.`,
    collect({ node }, emit) {
      for (const { kind, resource, subject, offsets, durationMs } of node.health.report()
        .findings) {
        // The label topic is what hides a partition from those who may not describe it.
        const { topic } = subject
        emit(
          { kind, resource, ...(topic && { topic }), ...(offsets && { offsets }) },
          durationMs / 1000,
        )
      }
    },
  },
  {
    name: 'odradek_node_demoted',
    type: 'gauge',
    help:
      '1 for each node that is demoted because it is slow, by node ID and cause: disk, link or ' +
      'cpu. Only one node reports it.',
    collect({ node }, emit) {
      for (const [id, { cause }] of node.health.demotions()) {
        emit({ broker: String(id), cause }, 1)
      }
    },
  },
  {
    name: 'odradek_link_down',
    type: 'gauge',
    help:
      '1 for each link-down finding, by the IDs of the connecting node (from) and the other one ' +
      '(to), and by cause: timeout, refused, no-route, reset, dns, tls or rejected.',
    collect({ node }, emit) {
      for (const { from, to, cause } of node.health.failedLinks()) {
        emit({ from: String(from), to: String(to), cause }, 1)
      }
    },
  },
  {
    name: 'odradek_health_warnings',
    type: 'gauge',
    help: 'Number of health warnings, by kind. Only one node counts those about placement.',
    collect({ node }, emit) {
      const warnings = node.health.warnings()
      for (const kind of WARNING_KINDS) {
        emit({ kind }, warnings.filter((warning) => warning.kind === kind).length)
      }
    },
  },
]
