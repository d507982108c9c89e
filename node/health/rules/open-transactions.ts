/** The rule for a transaction that is overdue, or that no coordinator knows. */
import { commandOf } from '../../../base/shell-command.ts'
import type { Explanation, Symptom } from '../findings/finding.ts'
import type { Blocked } from '../samples/open-transactions.ts'
import { blockingProducer } from '../samples/open-transactions.ts'
import { STALL_MS } from '../samples/series.ts'

/** Transactional IDs are truncated to this length in findings, as clients may choose long ones. */
const ID_LENGTH_MAX = 250

export function stuckOffsetSymptom(blocked: Blocked, maxTimeoutMs: number): Symptom {
  const { replica, offset, owner } = blocked
  const isStuck = owner === 'none' || owner?.isOverdue === true
  return {
    kind: 'last-stable-offset-stuck',
    resource: replica,
    position: offset,
    graceMs: isStuck ? 0 : maxTimeoutMs + STALL_MS,
    explain: () => explain(blocked),
  }
}

function explain(blocked: Blocked): Explanation {
  const { replica, offset, owner } = blocked
  const producer = `producer ${blockingProducer(blocked)?.producerId ?? 'unknown'}`
  const stuck =
    `read_committed consumers cannot pass offset ${offset} (high watermark ` +
    `${replica.highWatermark})`
  if (typeof owner === 'object') {
    // A client chose this text, so it is escaped and kept out of the command to paste.
    const id = JSON.stringify(owner.transactionalId.slice(0, ID_LENGTH_MAX))
    return {
      evidence:
        `${stuck}: the transaction of ${producer} (ID ${id}) is overdue in state ` +
        `${owner.state}.`,
      evidenceNeeds: [['describe', 'transactionalId', owner.transactionalId]],
      action:
        `Run \`odradek transaction describe ID\`; its partitions and its coordinator must ` +
        `be writable.`,
    }
  }
  if (owner === undefined) {
    return {
      evidence: `${stuck}: the transaction of ${producer} exceeds transaction.max.timeout.ms.`,
      action: 'Start the nodes that are down, so that its coordinator can end the transaction.',
    }
  }
  const place = ['--topic', replica.topic, '--partition', replica.index]
  return {
    evidence: `${stuck}: no coordinator knows the open transaction of ${producer}.`,
    action: `Abort it with \`${commandOf('odradek transaction abort --hanging', [], place)}\`.`,
  }
}
