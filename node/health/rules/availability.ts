/** The problems that the metadata shows: nodes that are down, and the partitions they affect. */

import { counted } from '../../../base/units.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import type { PartitionImage } from '../../../kafka/metadata/image/image.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { detailsOf } from '../findings/visibility.ts'
import type { PartitionCounts, TopicPartitionState } from '../samples/metadata.ts'
import { listOf } from './placement.ts'

const NAMED_PARTITIONS = 10

export interface AvailabilityFacts {
  readonly counts: PartitionCounts
  readonly unreachableNodes: readonly number[]
  isRunning(node: number): boolean
  /** Returns 0 if it is not known. */
  fencedForMs(node: number): number
}

/** Returns the first of a partition's replicas that is on a failed node, if there is one. */
export function failedReplicaOf({ replicas }: PartitionImage, failed: readonly number[]) {
  return failed.find((id) => replicas.includes(id))
}

export function availabilityFindings(
  facts: AvailabilityFacts,
  isVisible: (topic: string) => boolean = () => true,
): Finding[] {
  const { counts, unreachableNodes } = facts
  const { image } = counts
  const findings = [...image.brokers.values()]
    .filter(({ id, isFenced }) => isFenced || unreachableNodes.includes(id))
    .map(({ id, isFenced }) => nodeDown(id, isFenced, facts))
  const failed = findings.map(({ subject }) => subject.node!).sort((a, b) => a - b)
  const shown = (all: readonly TopicPartitionState[]) => all.filter(({ topic }) => isVisible(topic))
  const offline = Map.groupBy(shown(counts.offline), ({ state }) => failedReplicaOf(state, failed))
  for (const [causeNode, same] of offline) {
    const finding = partitionsOf(same, 'offline')
    const topics = [...new Set(same.map(({ topic }) => topic))].sort()
    findings.push({
      ...finding,
      title: `${finding.title} in ${topics.length === 1 ? 'topic' : 'topics'} ${listOf(topics)}`,
      topics,
      causeNode,
      evidence: 'A partition without a leader can be neither read nor written.',
      action: 'Start the nodes that hold the replicas.',
    })
  }
  const demoted = [...demotedNodes(image).keys()].map((id) => `node ${id}`).join(' and ')
  const causeOf = ({ state }: TopicPartitionState) =>
    failed.find((id) => state.replicas.includes(id) && !state.isr.includes(id))
  for (const [causeNode, same] of Map.groupBy(shown(counts.underReplicated), causeOf)) {
    findings.push({
      ...partitionsOf(same, 'under-replicated'),
      causeNode,
      evidence: 'Some replicas are not in the ISR, so fewer further failures can be tolerated.',
      action:
        demoted === ''
          ? 'Start the nodes that are down. If none is, check the disks of the lagging replicas.'
          : `Repair the cause of the demotion of ${demoted}, and start any nodes that are down.`,
    })
  }
  return findings
}

/** A client finds these states in Metadata, but only for the topics that it may describe. */
export function hiddenPartitionFindings(
  { offline, underReplicated }: PartitionCounts,
  isVisible: (topic: string) => boolean,
) {
  return Object.entries({ offline, 'under-replicated': underReplicated }).flatMap(([what, all]) => {
    const { length } = all.filter(({ topic }) => !isVisible(topic))
    if (length === 0) return []
    return {
      kind: `${what}-partitions`,
      resource: 'cluster',
      durationMs: 0,
      offsets: '',
      evidence: `Topics that you may not describe have ${counted(length, `${what} partition`)}.`,
      action: 'Start the nodes that are down, and wait until their replicas have caught up.',
    }
  })
}

function nodeDown(node: number, isFenced: boolean, facts: AvailabilityFacts): Finding {
  const fenced = facts.isRunning(node) ? 'is fenced' : 'is down'
  return {
    ...ofKind(isFenced ? 'node-down' : 'node-unreachable'),
    title: `Node ${node} ${isFenced ? fenced : 'does not respond'}`,
    resource: `node-${node}`,
    subject: { node },
    evidence: isFenced
      ? 'The controller has fenced it, so it serves no clients.'
      : 'It did not report its findings. It may be down or overloaded.',
    action: `Check that node ${node} is running and not drained, and that its peers can reach it.`,
    details: [],
    durationMs: Math.round(facts.fencedForMs(node)),
  }
}

function partitionsOf(
  affected: readonly TopicPartitionState[],
  what: 'offline' | 'under-replicated',
) {
  const names = affected.map(({ topic, state }) => `${topic}-${state.index}`)
  const listed = names.toSorted().slice(0, NAMED_PARTITIONS).join(', ')
  return {
    ...ofKind(`${what}-partitions`),
    title: `${counted(names.length, 'partition')} ${names.length === 1 ? 'is' : 'are'} ${what}`,
    resource: 'cluster',
    subject: {},
    details: detailsOf({ Partitions: names.length > NAMED_PARTITIONS ? `${listed}, …` : listed }),
    durationMs: 0,
  }
}
