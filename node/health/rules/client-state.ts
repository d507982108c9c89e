/** Warns before a node rejects new groups, topics or producers for lack of memory. */
import { bytesText } from '../../../base/units.ts'
import {
  BUDGET_SETTING,
  RESERVE_SHARE,
  type StateKind,
  type StateSource,
} from '../../../kafka/state-budget.ts'
import { type StateUsage, segmentRoom } from '../../client-state/client-state.ts'
import { heapAdvice } from '../../client-state/heap.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import { ofNode } from './node-state.ts'

const WARNING_SHARE = 0.7

const KINDS: Record<StateKind, readonly [noun: string, remedy: string]> = {
  producers: ['producers', 'Make the application reuse its producer.'],
  'transactional-ids': ['transactional IDs', 'Make the application reuse its transactional IDs.'],
  groups: ['groups', 'Make the application reuse its group, and delete the unused groups.'],
  partitions: ['partitions', 'Delete unused topics, or add a node.'],
  segments: [
    'log segments',
    'Raise segment.ms and segment.bytes, or shorten the retention, of the topics that have the ' +
      'most segments in odradek_log_segments. Check that their timestamps are in milliseconds.',
  ],
  connections: ['connections', 'Make the application close its clients, or set max.connections.'],
  metadata: [
    'metadata and schemas',
    'Delete unused ACLs, users, quotas, tokens, settings and schemas.',
  ],
}

export function* clientStateNearLimit(
  node: number,
  usage: StateUsage,
  mainSource: StateSource | undefined,
): Generator<Guarded<Finding>> {
  const { usedBytes, limitBytes, bytesByKind, isOutOfHeap, isHeapFull, isForgetting } = usage
  const isNearLimit = usedBytes >= WARNING_SHARE * limitBytes || isOutOfHeap || isHeapFull
  const mayPostponeRolls = bytesByKind.segments > segmentRoom(usage)
  const causes = new Set<StateKind>(isNearLimit ? [usage.mainKind] : [])
  if (isForgetting) causes.add('producers')
  if (mayPostponeRolls) causes.add('segments')
  const [mainKind] = causes
  if (mainKind === undefined) return
  const [noun] = KINDS[mainKind]
  const remedy = [...causes].map((kind) => KINDS[kind][1]).join(' ')
  const sentences = [
    `The state of clients needs ${bytesText(usedBytes)}, ` +
      `of which ${noun} take ${bytesText(bytesByKind[mainKind])}.`,
    `The budget (${BUDGET_SETTING}) is ${bytesText(limitBytes)}, ` +
      `and new state is rejected from ${100 * (1 - RESERVE_SHARE)}% of it.`,
  ]
  if (isHeapFull)
    sentences.push('The heap is nearly full in spite of these estimates, so new state is rejected.')
  if (isForgetting)
    sentences.push('The topics with the most producers have begun to forget idle ones.')
  if (mayPostponeRolls)
    sentences.push(
      `Segments take ${bytesText(bytesByKind.segments)}, so the partitions with the most ` +
        'segments may roll less often than configured.',
    )
  const source = mainKind === usage.mainKind ? mainSource : undefined
  if (source)
    sentences.push(`${source.principal} at ${source.clientHost} has recently created the most.`)
  if (isOutOfHeap)
    sentences.push('Some coordinators are not loaded, because the heap is too small.')
  // A client ID often contains the name of a group or a transactional ID, which ACLs may hide.
  const needs = [['alter', 'cluster']] as const
  yield {
    ...ofNode('client-state-near-limit', node, source?.clientHost),
    title: `Node ${node} is running out of memory for ${noun}`,
    evidence: sentences.join(' '),
    details: source?.clientId ? [{ label: 'Client ID', value: source.clientId, needs }] : [],
    action: isOutOfHeap
      ? heapAdvice(usedBytes)
      : `${remedy} Otherwise raise the heap limit, which the budget follows by default.`,
  }
}
