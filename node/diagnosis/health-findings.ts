/** Presents the findings of `odradek cluster health` in the form of the other findings. */

import type { Finding } from '../../http/api/diagnosis.ts'
import type { Stall } from '../../http/diagnosis/hanging-transaction.ts'
import type { FindingKind, Finding as HealthFinding, Warning } from '../health/findings.ts'
import { DESCRIBE_CLUSTER, describeTopic, detailsOf, type Guarded } from '../health/visibility.ts'
import type { NodeView } from '../node-view.ts'

const TITLES: Readonly<Record<FindingKind, (resource: string, node: number) => string>> = {
  'disk-full': (_, node) => `The disk of node ${node} is full`,
  'file-descriptors-exhausted': (_, node) => `Node ${node} has run out of file descriptors`,
  'metadata-log-stalled': (resource) => `The metadata log of ${resource} is stalled`,
  'corrupt-records': (resource, node) => `${resource} has corrupt records on node ${node}`,
  'replica-offline': (resource, node) => `The replica of ${resource} on node ${node} is offline`,
  'coordinator-unavailable': (resource) => `The coordinator of ${resource} is unavailable`,
  'partition-not-writable': (resource) => `Partition ${resource} is not writable`,
  'last-stable-offset-stuck': (resource) => `A hanging transaction blocks ${resource}`,
  'object-store-unavailable': (_, node) => `Node ${node} cannot use the object store`,
  'restore-stalled': (resource) => `The restore of ${resource} is stalled`,
  'tier-damaged': (resource) => `Tiered records of ${resource} cannot be read`,
}

const ABOUT_NODES: readonly FindingKind[] = [
  'disk-full',
  'file-descriptors-exhausted',
  'metadata-log-stalled',
  'object-store-unavailable',
]

const WARNING_TITLES: Readonly<Record<Warning['kind'], string>> = {
  'single-point-of-failure': 'The cluster cannot survive the failure of a node',
  'too-few-replicas': 'Some topics cannot survive the failure of a node',
  'uneven-placement': 'The load is spread unevenly over the nodes',
  'node-leaving': 'A node is being removed',
}

export interface Health {
  readonly findings: readonly Guarded<Finding>[]
  readonly stalls: readonly Stall[]
}

export function healthOf(node: Pick<NodeView, 'health' | 'partitions'>): Health {
  const { nodeId, findings: reported } = node.health.report()
  const stalls = reported.flatMap((finding) => {
    const place = finding.kind === 'last-stable-offset-stuck' ? partitionOf(finding) : undefined
    const replica = place && node.partitions.find(place.topic, place.partition)
    if (place === undefined || replica === undefined) return []
    const { lastStableOffset: offset, highWatermark: endOffset } = replica
    return [{ ...place, offset, endOffset, durationMs: finding.durationMs }]
  })
  const findings = reported.map((finding) => findingOf(finding, nodeId))
  return { findings: [...findings, ...node.health.warnings().map(warningOf)], stalls }
}

function warningOf(warning: Warning): Guarded<Finding> {
  const { kind } = warning
  return {
    ...warning,
    severity: kind === 'single-point-of-failure' ? 'warning' : 'info',
    title: WARNING_TITLES[kind],
    subject: {},
    details: [],
    durationMs: 0,
    runbook: 'operate/resize.md#health-warnings',
    needs: [DESCRIBE_CLUSTER],
  }
}

function partitionOf({ kind, resource }: HealthFinding) {
  const match = ABOUT_NODES.includes(kind) ? null : /^([\w.-]+)-(\d+)$/.exec(resource)
  return match === null ? undefined : { topic: match[1]!, partition: Number(match[2]) }
}

function findingOf(finding: HealthFinding, node: number): Guarded<Finding> {
  const { kind, resource, evidence, action, offsets, durationMs } = finding
  const place = partitionOf(finding)
  return {
    kind,
    severity: 'critical',
    title: TITLES[kind](resource, node),
    resource,
    subject: { node, ...place },
    evidence,
    action,
    details: detailsOf({ 'Reported by': `node ${node}`, Offsets: offsets }),
    durationMs,
    runbook: `operate/runbooks.md#${kind.replaceAll('-', '')}`,
    needs: [DESCRIBE_CLUSTER, ...(place === undefined ? [] : [describeTopic(place.topic)])],
  }
}
