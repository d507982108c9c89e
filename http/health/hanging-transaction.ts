/**
 * Presents the health finding `last-stable-offset-stuck` with the transaction and the blocked
 * groups, as far as the user may describe them.
 */

import type { ClientPermissions } from '../../kafka/client-permissions.ts'
import { HANGING_TRANSACTION, ofKind } from '../../node/health/findings/catalogue.ts'
import type { Guarded } from '../../node/health/findings/visibility.ts'
import { describeTopic, detailsOf, visible } from '../../node/health/findings/visibility.ts'
import type { NodeView } from '../../node/node-view.ts'
import type { Transaction } from '../api/cluster.ts'
import type { Finding } from '../api/diagnosis.ts'

export interface Stall {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly endOffset: number
  readonly durationMs: number
  readonly evidence: string
  readonly action: string
}

export const STALL_KIND = 'last-stable-offset-stuck'

/** Unlike the other health findings, a stall needs no permission on the cluster. */
export function stallsOf(
  findings: readonly Guarded<Finding>[],
  node: Pick<NodeView, 'partitions'>,
  permissions: ClientPermissions,
): Stall[] {
  const stalls = findings
    .filter(({ kind }) => kind === STALL_KIND)
    .map((one) => ({ ...one, needs: [describeTopic(one.subject.topic!)] }))
  return visible<Finding>(stalls, permissions).map(({ subject, durationMs, evidence, action }) => {
    const replica = node.partitions.find(subject.topic!, subject.partition!)!
    const { topic, index: partition, lastStableOffset: offset, highWatermark: endOffset } = replica
    return { topic, partition, offset, endOffset, durationMs, evidence, action }
  })
}

/** `transactions` are those that the user may describe, so the blocking one may be absent. */
export function hangingTransaction(stall: Stall, transactions: readonly Transaction[]): Finding {
  const { topic, partition, offset, durationMs } = stall
  const blocking = transactions.find(({ partitions }) =>
    partitions.some(
      (one) =>
        one.topic === topic && one.partition === partition && one.firstOffset === String(offset),
    ),
  )
  const transactionalId = blocking?.transactionalId ?? undefined
  const isHanging = blocking?.state === 'Unknown'
  return {
    ...ofKind(STALL_KIND),
    ...(isHanging && { kind: HANGING_TRANSACTION }),
    title: `${isHanging ? 'A hanging' : 'An unfinished'} transaction blocks ${topic}-${partition}`,
    resource: `${topic}-${partition}`,
    subject: { topic, partition, offset: String(offset), transactionalId },
    evidence: stall.evidence,
    action: stall.action,
    details: detailsOf({
      'Transactional ID': transactionalId,
      'Producer ID': blocking?.producerId,
      'First offset': offset,
      'Blocked groups': blocking?.blockedGroups.join(', '),
    }),
    durationMs,
  }
}
