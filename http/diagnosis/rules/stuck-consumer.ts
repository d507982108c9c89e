/** The rule for a consumer that owns a partition with unread records and does not advance. */
import type { Finding } from '../../api/diagnosis.ts'
import { counted } from '../../cluster/wording.ts'
import { MINUTE_MS } from '../series.ts'
import { durationText, nameText } from '../units.ts'
import { describeGroup, describeTopic, detailsOf, type Guarded } from '../visibility.ts'

export const STUCK_MS = 2 * MINUTE_MS
const COMMIT_INTERVALS = 3

export interface Owner {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
}

/** An assigned partition that has had unread records since its committed offset last changed. */
export interface Wait {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Excludes transaction markers, aborted records and everything past the last stable offset. */
  readonly lag: number
  readonly waitedMs: number
  /** Undefined during a rebalance. */
  readonly owner: Owner | undefined
}

export interface ConsumerFacts {
  readonly group: string
  readonly waits: readonly Wait[]
  /** How long unread records waited for each of the group's recent commits. */
  readonly commitDelaysMs: readonly number[]
}

/** Returns one finding per topic, which names the partition that has waited longest. */
export function stuckConsumers({
  group,
  waits,
  commitDelaysMs,
}: ConsumerFacts): Guarded<Finding>[] {
  const delays = [...commitDelaysMs].sort((a, b) => a - b)
  const typicalMs = delays[(delays.length - 1) >> 1] ?? 0
  const limitMs = Math.max(STUCK_MS, COMMIT_INTERVALS * typicalMs)
  const stuck = waits.filter(({ waitedMs }) => waitedMs >= limitMs)
  stuck.sort((a, b) => b.waitedMs - a.waitedMs || a.partition - b.partition)
  return [...new Set(stuck.map(({ topic }) => topic))].map((topic) => {
    const [worst, ...others] = stuck.filter((wait) => wait.topic === topic)
    return findingOf(group, worst!, others)
  })
}

function findingOf(group: string, wait: Wait, others: readonly Wait[]): Guarded<Finding> {
  const { topic, partition, offset, lag, waitedMs, owner } = wait
  const place = `${topic}-${partition}`
  const more = others.length === 0 ? '' : ` and ${counted(others.length, 'other partition')}`
  return {
    kind: 'stuck-consumer',
    severity: 'warning',
    title: `Group ${nameText(group)} is stuck on ${place}${more}`,
    resource: place,
    subject: { group, topic, partition, offset: String(offset) },
    evidence:
      `The committed offset of ${place} has stayed at ${offset} for ${durationText(waitedMs)}, ` +
      `although the partition is assigned and has ${counted(lag, 'unread record')}.`,
    action:
      `Check the log of the consumer, which may fail or hang on the record at offset ${offset}. ` +
      'To skip that record, stop the consumers and reset the offset.',
    details: detailsOf({
      Member: owner?.memberId,
      'Client ID': owner?.clientId,
      Host: owner?.clientHost.replace(/^\//, ''),
      'Next record': offset,
      'Other stuck partitions': others.map((one) => one.partition).join(', '),
    }),
    durationMs: Math.round(waitedMs),
    runbook: 'operating.md#stuck-consumer',
    needs: [describeGroup(group), describeTopic(topic)],
  }
}
