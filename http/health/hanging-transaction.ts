/**
 * The rule for a transaction that blocks `read_committed` consumers. The health monitor decides
 * whether a last stable offset is stuck; this rule names the transaction and the blocked groups.
 */

import { commandOf } from '../../base/shell-command.ts'
import { counted, nameText } from '../../base/units.ts'
import { HANGING_TRANSACTION, ofKind } from '../../node/health/findings/catalogue.ts'
import { detailsOf } from '../../node/health/findings/visibility.ts'
import type { NodeView } from '../../node/node-view.ts'
import type { Transaction } from '../api/cluster.ts'
import type { Finding } from '../api/diagnosis.ts'

/** A partition with the health finding `last-stable-offset-stuck`. */
export interface Stall {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly endOffset: number
  readonly durationMs: number
}

export const STALL_KIND = 'last-stable-offset-stuck'

export function stallsOf(
  findings: readonly Finding[],
  node: Pick<NodeView, 'partitions'>,
): Stall[] {
  return findings.flatMap(({ kind, subject: { topic = '', partition = -1 }, durationMs }) => {
    const replica = kind === STALL_KIND ? node.partitions.find(topic, partition) : undefined
    if (replica === undefined) return []
    const { lastStableOffset: offset, highWatermark: endOffset } = replica
    return [{ topic, partition, offset, endOffset, durationMs }]
  })
}

/** `transactions` are those that the user may describe, so the blocking one may be absent. */
export function hangingTransactions(
  stalls: readonly Stall[],
  transactions: readonly Transaction[],
): Finding[] {
  return stalls.map(({ topic, partition, offset, endOffset, durationMs }) => {
    const blocking = transactions.find(({ partitions }) =>
      partitions.some(
        (one) =>
          one.topic === topic && one.partition === partition && one.firstOffset === String(offset),
      ),
    )
    const transactionalId = blocking?.transactionalId ?? undefined
    const place = `${topic}-${partition}`
    const { cause, action } = explain(blocking, topic, partition)
    return {
      ...ofKind(STALL_KIND),
      kind: HANGING_TRANSACTION,
      title: `A hanging transaction blocks ${place}`,
      resource: place,
      subject: { topic, partition, offset: String(offset), transactionalId },
      evidence:
        `Consumers with read_committed cannot pass offset ${offset}, which holds back ` +
        `${counted(endOffset - offset, 'record')}. ${cause}`,
      action,
      details: detailsOf({
        'Transactional ID': transactionalId,
        'Producer ID': blocking?.producerId,
        'First offset': offset,
        'Blocked groups': blocking?.blockedGroups.join(', '),
      }),
      durationMs,
    }
  })
}

function explain(blocking: Transaction | undefined, topic: string, partition: number) {
  if (blocking === undefined) {
    return {
      cause: 'The transaction that is open there should have ended.',
      action: 'Ask a user who may describe all transactions to run `odradek cluster health`.',
    }
  }
  if (blocking.transactionalId !== null) {
    const { transactionalId, state, coordinator } = blocking
    return {
      cause: `Transaction ${nameText(transactionalId)} is overdue in state ${state}.`,
      action:
        `Its coordinator, node ${coordinator}, ends it once its partitions and ` +
        '__transaction_state are writable. Check them with `odradek cluster health`.',
    }
  }
  if (blocking.state === 'CoordinatorUnavailable') {
    return {
      cause: `The coordinator of producer ${blocking.producerId} may be unavailable.`,
      action: 'Start the nodes that are down, so that the coordinator can end the transaction.',
    }
  }
  const options = ['--hanging', '--topic', topic, '--partition', String(partition)]
  return {
    cause: `No coordinator knows the transaction of producer ${blocking.producerId}.`,
    action: `Abort it with \`${commandOf('odradek transaction abort', [], options)}\`.`,
  }
}
