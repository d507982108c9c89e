/** Detects mirrored partitions that are not being copied, or that are behind their source. */
import { counted } from '../../../base/units.ts'
import { lagOf } from '../../../base/wire/messages/mirror.ts'
import type { PartitionCopy } from '../../mirror/partition-copy.ts'
import type { Symptom, Warning } from '../findings/finding.ts'

/** A copy that follows live traffic reaches the source's end far more often than this. */
const BEHIND_MS = 5000
/** The source may be restarting. */
const RETRY_GRACE_MS = 10_000

export function* mirrorSymptoms(copies: readonly PartitionCopy[]): Generator<Symptom> {
  for (const { term, status } of copies) {
    if (status.error === null) continue
    yield {
      kind: 'mirror-stalled',
      resource: term,
      graceMs: status.state === 'stopped' ? 0 : RETRY_GRACE_MS,
      explain: () => ({
        evidence: `The copy stays at offset ${status.copiedOffset}. ${status.error}.`,
        action: 'Remove the cause, or delete the topic here and run `odradek mirror create` again.',
      }),
    }
  }
}

export function mirrorWarnings(nodeId: number, copies: readonly PartitionCopy[]): Warning[] {
  const behind = copies.filter(({ behindMs }) => behindMs > BEHIND_MS)
  const lags = behind.flatMap(({ status }) => lagOf(status) || [])
  if (lags.length === 0) return []
  const lag = lags.reduce((sum, one) => sum + one)
  const amount = `${counted(lag, 'record')} in ${counted(lags.length, 'partition')}`
  return [
    {
      kind: 'mirror-lag',
      resource: `node-${nodeId}`,
      evidence: `Node ${nodeId} has yet to copy ${amount}.`,
      action: 'Follow it with `odradek mirror status`. If the lag grows, raise the throttle.',
    },
  ]
}
