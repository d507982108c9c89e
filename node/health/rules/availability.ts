/** The problems that the metadata shows: nodes that are down, and the partitions they affect. */

import { groupBy } from '../../../base/group-by.ts'
import { counted } from '../../../base/units.ts'
import { isUnderReplicated } from '../../../base/wire/replication-factor.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import {
  leaderOf,
  type MetadataImage,
  type PartitionImage,
} from '../../../kafka/metadata/image/image.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { detailsOf } from '../findings/visibility.ts'

const NAMED_PARTITIONS = 10

interface Affected {
  readonly name: string
  readonly causeNode: number | undefined
}

export interface AvailabilityFacts {
  readonly image: MetadataImage
  readonly unreachableNodes: readonly number[]
  isVisible(topic: string): boolean
  /** Returns 0 if it is not known. */
  fencedForMs(node: number): number
}

/** Returns the first of a partition's replicas that is on a failed node, if there is one. */
export function failedReplicaOf({ replicas }: PartitionImage, failed: readonly number[]) {
  return failed.find((id) => replicas.includes(id))
}

export function availabilityFindings(facts: AvailabilityFacts): Finding[] {
  const { image, unreachableNodes, isVisible, fencedForMs } = facts
  const findings = [...image.brokers.values()]
    .filter(({ id, isFenced }) => isFenced || unreachableNodes.includes(id))
    .map(({ id, isFenced }) => nodeDown(id, isFenced, fencedForMs(id)))
  const failed = findings.map(({ subject }) => subject.node!).sort((a, b) => a - b)
  const offline: Affected[] = []
  const underReplicated: Affected[] = []
  for (const { name, partitions } of image.topics.values()) {
    for (const state of partitions) {
      const { index, isr } = state
      const isOffline = leaderOf(image, state) < 0
      if (!isOffline && !isUnderReplicated(state)) continue
      if (!isVisible(name)) continue
      const causes = isOffline ? failed : failed.filter((id) => !isr.includes(id))
      const affected = { name: `${name}-${index}`, causeNode: failedReplicaOf(state, causes) }
      ;(isOffline ? offline : underReplicated).push(affected)
    }
  }
  for (const same of groupBy(offline, ({ causeNode }) => causeNode).values()) {
    findings.push({
      ...partitionsOf(same, 'offline'),
      evidence: 'A partition without a leader can be neither read nor written.',
      action: 'Start the nodes that hold the replicas.',
    })
  }
  const demoted = [...demotedNodes(image).keys()].map((id) => `node ${id}`).join(' and ')
  for (const same of groupBy(underReplicated, ({ causeNode }) => causeNode).values()) {
    findings.push({
      ...partitionsOf(same, 'under-replicated'),
      evidence: 'Some replicas are not in the ISR, so fewer further failures can be tolerated.',
      action:
        demoted === ''
          ? 'Start the nodes that are down. If none is, check the disks of the lagging replicas.'
          : `Repair the cause of the demotion of ${demoted}, and start any nodes that are down.`,
    })
  }
  return findings
}

function nodeDown(node: number, isFenced: boolean, durationMs: number): Finding {
  return {
    ...ofKind(isFenced ? 'node-down' : 'node-unreachable'),
    title: `Node ${node} ${isFenced ? 'is down' : 'does not respond'}`,
    resource: `node-${node}`,
    subject: { node },
    evidence: isFenced
      ? 'The controller has fenced it, so it serves no clients.'
      : 'It did not report its findings. It may be down or overloaded.',
    action: `Check that node ${node} is running and not drained, and that its peers can reach it.`,
    details: [],
    durationMs: Math.round(durationMs),
  }
}

function partitionsOf(affected: readonly Affected[], state: 'offline' | 'under-replicated') {
  const names = affected.map(({ name }) => name)
  const listed = names.toSorted().slice(0, NAMED_PARTITIONS).join(', ')
  return {
    ...ofKind(`${state}-partitions`),
    title: `${counted(names.length, 'partition')} ${names.length === 1 ? 'is' : 'are'} ${state}`,
    resource: 'cluster',
    subject: {},
    details: detailsOf({ Partitions: names.length > NAMED_PARTITIONS ? `${listed}, …` : listed }),
    durationMs: 0,
    causeNode: affected[0]!.causeNode,
  }
}
