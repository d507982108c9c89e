/** The rule for a group that keeps rebalancing for other reasons than a deployment. */

import { counted, durationText, nameText } from '../../../base/units.ts'
import type { RebalanceEntry } from '../../../kafka/coordinator/group/group-reads.ts'
import { causeText } from '../../timeline/rebalance-causes.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { describeGroup, detailsOf, type Guarded } from '../findings/visibility.ts'
import { STORM_WINDOW_MS } from '../samples/groups.ts'

const STORM_COUNT = 5
const STORM_SHARE = 1 / 5
/** The rebalances of a deployment are shorter than this, so they do not add up to a storm. */
const SLOW_MS = 30_000
/** Cooperative members rejoin this soon after a rebalance, to hand over revoked partitions. */
const FOLLOW_UP_MS = 15_000

/** One rebalance, with the causes that arrived while it was in progress. */
interface Rebalance {
  readonly fromMs: number
  toMs: number
  readonly causes: RebalanceEntry[]
}

const isPollTimeout = ({ clientReason }: RebalanceEntry) =>
  /poll.*(timeout|interval)/i.test(clientReason ?? '')
const isExpiry = (entry: RebalanceEntry) =>
  entry.reason.endsWith('-expired') || isPollTimeout(entry)
const isRejoin = ({ reason }: RebalanceEntry) => reason === 'member-rejoined'

/** `entries` are the group's causes, oldest first, and `nowMs` is wall-clock time. */
export function rebalanceStorms(
  group: string,
  entries: readonly RebalanceEntry[],
  nowMs: number,
): Guarded<Finding>[] {
  const startMs = nowMs - STORM_WINDOW_MS
  const faults: RebalanceEntry[] = []
  const costly: Rebalance[] = []
  let before: Rebalance | undefined
  for (const rebalance of rebalancesOf(entries, nowMs)) {
    const { fromMs, toMs, causes } = rebalance
    const isFollowUp =
      before !== undefined && !before.causes.every(isRejoin) && fromMs - before.toMs < FOLLOW_UP_MS
    const fault = causes.find(isExpiry) ?? (isFollowUp ? undefined : causes.find(isRejoin))
    before = rebalance
    if (toMs < startMs) continue
    if (fault !== undefined) faults.push(fault)
    if (fault !== undefined || toMs - fromMs >= SLOW_MS) costly.push(rebalance)
  }
  const spentMs = costly.reduce((sum, one) => sum + one.toMs - Math.max(startMs, one.fromMs), 0)
  if (faults.length < STORM_COUNT && spentMs < STORM_SHARE * STORM_WINDOW_MS) return []
  const latest = faults.at(-1) ?? costly.at(-1)!.causes[0]!
  return [
    {
      ...ofKind('rebalance-storm'),
      title: `Group ${nameText(group)} keeps rebalancing`,
      resource: group,
      subject: { group },
      evidence:
        `In the last 10 minutes, the group spent ${durationText(spentMs)} in ` +
        `${counted(costly.length, 'unplanned or slow rebalance')}, most recently because ` +
        `${causeText(latest.reason)}.`,
      action: actionFor(latest),
      details: detailsOf({
        Member: latest.memberId,
        'Client ID': latest.clientId,
        Reason: latest.reason,
        "Client's reason": latest.clientReason,
      }),
      durationMs: Math.max(0, Math.round(nowMs - costly[0]!.fromMs)),
      needs: [describeGroup(group)],
    },
  ]
}

function rebalancesOf(entries: readonly RebalanceEntry[], nowMs: number): Rebalance[] {
  const rebalances: Rebalance[] = []
  for (const entry of entries) {
    const toMs = entry.durationMs === null ? nowMs : entry.atMs + entry.durationMs
    const last = rebalances.at(-1)
    if (last === undefined || entry.atMs > last.toMs) {
      rebalances.push({ fromMs: entry.atMs, toMs, causes: [entry] })
      continue
    }
    last.toMs = Math.max(last.toMs, toMs)
    last.causes.push(entry)
  }
  return rebalances
}

function actionFor(cause: RebalanceEntry): string {
  if (cause.reason === 'member-expired') {
    return (
      'Check whether the consumers crash, pause or lose their connection. If the pauses are ' +
      'expected, raise `session.timeout.ms`.'
    )
  }
  if (isRejoin(cause) && !isPollTimeout(cause)) {
    return 'Check that the consumers do not change their subscription or subscribe in a loop.'
  }
  return (
    'A consumer takes too long between polls. Lower `max.poll.records`, or raise ' +
    '`max.poll.interval.ms`.'
  )
}
