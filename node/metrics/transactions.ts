/** Metrics for the transactions that this node coordinates. */
import { type Family, labelled, type Source, single } from './source.ts'

const SECOND_MS = 1000

export const TRANSACTION_FAMILIES: readonly Family[] = [
  labelled(
    'odradek_transactions',
    'gauge',
    'Number of transactional IDs coordinated by this node, by transaction state.',
    'state',
    ({ node }) => node.transactions.counts(),
  ),
  single(
    'odradek_transaction_oldest_open_seconds',
    'gauge',
    'Age of the oldest open transaction coordinated by this node, or 0 if there is none.',
    oldestOpenSeconds,
  ),
  single(
    'odradek_transactions_committed_total',
    'counter',
    'Transactions committed.',
    ({ node }) => node.transactions.transactions.committed,
  ),
  {
    name: 'odradek_transactions_aborted_total',
    type: 'counter',
    help:
      'Transactions aborted, by reason: client (the producer requested it), timeout, or ' +
      'fenced (a new producer took over the transactional ID).',
    collect({ node }, emit) {
      const { aborted } = node.transactions.transactions
      for (const [reason, count] of Object.entries(aborted)) emit({ reason }, count)
    },
  },
  single(
    'odradek_transaction_late_requests_total',
    'counter',
    'Transactional requests rejected because they arrived on a connection that their ' +
      'producer may have abandoned.',
    ({ node }) => node.transactions.lateRequests.rejected + node.groups.lateRequests.rejected,
  ),
  single(
    'odradek_transaction_stalled_markers',
    'gauge',
    'Transaction markers that this coordinator has been failing to write for more than 30 ' +
      'seconds.',
    ({ node }) => node.transactions.markers.stalled,
  ),
  single(
    'odradek_transaction_markers_failed_total',
    'counter',
    'Transaction markers that stalled, or that were skipped because their topic cannot hold ' +
      'transactions.',
    ({ node }) => node.transactions.markers.failed,
  ),
]

function oldestOpenSeconds({ node, clock }: Source): number {
  const nowMs = clock.nowMs()
  let sinceMs = nowMs
  for (const [, { state, startedMs }] of node.transactions.unfinished()) {
    if (state === 'Ongoing' && startedMs >= 0) sinceMs = Math.min(sinceMs, startedMs)
  }
  return (nowMs - sinceMs) / SECOND_MS
}
