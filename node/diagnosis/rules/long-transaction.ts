/** The rule for a transaction that is within its timeout, but keeps consumers waiting. */

import { commandOf } from '../../../base/shell-command.ts'
import { durationText } from '../../../base/units.ts'
import type { UnfinishedTransaction } from '../../coordination/transaction-views.ts'
import { ofKind } from '../../health/catalogue.ts'
import type { Finding } from '../../health/findings.ts'
import { describeTopic, type Guarded } from '../../health/visibility.ts'
import { MINUTE_MS } from '../series.ts'

const LONG_MS = 3 * MINUTE_MS

/** Yields one finding per topic, which names its oldest transaction. */
export function* longTransactions(
  transactions: readonly UnfinishedTransaction[],
  nowMs: number,
): Generator<Guarded<Finding>> {
  const long = transactions
    .filter(({ state, startedMs }) => state === 'Ongoing' && startedMs >= 0)
    .filter(({ startedMs }) => nowMs - startedMs >= LONG_MS)
    .sort((a, b) => a.startedMs - b.startedMs)
  const seen = new Set<string>()
  for (const { transactionalId: id, startedMs, timeoutMs, partitions } of long) {
    for (const { topic } of partitions) {
      if (seen.has(topic)) continue
      seen.add(topic)
      yield {
        ...ofKind('transaction-open-for-long'),
        title: `An open transaction holds back ${topic}`,
        resource: topic,
        subject: { topic },
        evidence:
          `It began ${durationText(nowMs - startedMs)} ago, and has a timeout of ` +
          `${durationText(timeoutMs)}. Consumers with read_committed wait until it ends.`,
        action:
          `Find it with ` +
          `\`${commandOf('odradek transaction list', [], ['--open', LONG_MS / 1000])}\`, ` +
          'and abort it if its application has abandoned it.',
        details: [
          { label: 'Transactional ID', value: id, needs: [['describe', 'transactionalId', id]] },
        ],
        durationMs: Math.round(nowMs - startedMs),
        needs: [describeTopic(topic)],
      }
    }
  }
}
