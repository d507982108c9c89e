/** The problems that the metadata shows: nodes that are down, and the partitions they affect. */
import { leaderOf, type MetadataImage } from '../../../metadata/image/image.ts'
import type { Finding } from '../../api/diagnosis.ts'
import { counted } from '../../cluster/wording.ts'
import { detailsOf } from '../visibility.ts'

const NAMED_PARTITIONS = 10

export interface AvailabilityFacts {
  readonly image: MetadataImage
  readonly unreachableNodes: readonly number[]
  isVisible(topic: string): boolean
  /** Returns 0 if it is not known. */
  fencedForMs(node: number): number
}

export function availabilityFindings(facts: AvailabilityFacts): Finding[] {
  const { image, unreachableNodes, isVisible, fencedForMs } = facts
  const findings = [...image.brokers.values()]
    .filter(({ id, isFenced }) => isFenced || unreachableNodes.includes(id))
    .map(({ id, isFenced }) => nodeDown(id, isFenced, fencedForMs(id)))
  const offline: string[] = []
  const underReplicated: string[] = []
  for (const { name, partitions } of image.topics.values()) {
    for (const state of partitions) {
      const { index, isr, replicas, addingReplicas } = state
      const isOffline = leaderOf(image, state) < 0
      if (!isOffline && isr.length >= replicas.length - addingReplicas.length) continue
      if (isVisible(name)) (isOffline ? offline : underReplicated).push(`${name}-${index}`)
    }
  }
  if (offline.length > 0) {
    findings.push({
      ...partitionsOf(offline, 'offline'),
      severity: 'critical',
      evidence: 'A partition without a leader can be neither read nor written.',
      action: 'Start the nodes that hold the replicas.',
      runbook: 'operating.md#offlinepartitions',
    })
  }
  if (underReplicated.length > 0) {
    findings.push({
      ...partitionsOf(underReplicated, 'under-replicated'),
      severity: 'warning',
      evidence: 'Some replicas are not in the ISR, so fewer further failures can be tolerated.',
      action: 'Start the nodes that are down. If none is, check the disks of the lagging replicas.',
      runbook: 'operating.md#underreplicated',
    })
  }
  return findings
}

function nodeDown(node: number, isFenced: boolean, durationMs: number): Finding {
  return {
    kind: isFenced ? 'node-down' : 'node-unreachable',
    severity: isFenced ? 'critical' : 'warning',
    title: `Node ${node} ${isFenced ? 'is down' : 'does not respond'}`,
    resource: `node-${node}`,
    subject: { node },
    evidence: isFenced
      ? 'The controller has fenced it, so it serves no clients.'
      : 'It did not report its findings. It may be down, or run a release without diagnosis.',
    action: `Check that node ${node} is running, and that the other nodes can reach it.`,
    details: [],
    durationMs: Math.round(durationMs),
    runbook: 'operating.md#nodedown',
  }
}

function partitionsOf(names: readonly string[], state: 'offline' | 'under-replicated') {
  const listed = names.toSorted().slice(0, NAMED_PARTITIONS).join(', ')
  return {
    kind: `${state}-partitions`,
    title: `${counted(names.length, 'partition')} ${names.length === 1 ? 'is' : 'are'} ${state}`,
    resource: 'cluster',
    subject: {},
    details: detailsOf({ Partitions: names.length > NAMED_PARTITIONS ? `${listed}, …` : listed }),
    durationMs: 0,
  }
}
