/** The rule for consumers, or the workers of a queue, that have work and do not advance. */

import { counted, durationText, nameText } from '../../../base/units.ts'
import { ofKind } from '../../health/catalogue.ts'
import type { Finding } from '../../health/findings.ts'
import { describeGroup, describeTopic, detailsOf, type Guarded } from '../../health/visibility.ts'
import { MINUTE_MS } from '../series.ts'

export const STUCK_MS = 2 * MINUTE_MS
/** A job usually takes longer than the interval between two commits. */
const QUEUE_STUCK_MS = 5 * MINUTE_MS
const COMMIT_INTERVALS = 3
const LISTED_HOSTS_MAX = 10

export interface Owner {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
}

/** An assigned partition that has had unread records since its committed offset last changed. */
export interface Wait {
  readonly topic: string
  readonly partition: number
  /** Without a commit, this is where the partition ended when it was assigned. */
  readonly offset: number
  readonly isCommitted: boolean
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

/** A topic of a share group in which no job has finished, although jobs are waiting. */
export interface QueueWait {
  readonly topic: string
  /** The first unfinished job of the partition with the largest backlog. */
  readonly partition: number
  readonly offset: number
  readonly lag: number
  readonly waitedMs: number
  /** The part of the wait that the queue's rate limit can explain. */
  readonly rateIntervalMs?: number
  readonly workers: readonly Owner[]
}

function limitMsOf(leastMs: number, delaysMs: readonly number[]): number {
  const typicalMs = delaysMs.toSorted((a, b) => a - b)[(delaysMs.length - 1) >> 1] ?? 0
  return Math.max(leastMs, COMMIT_INTERVALS * typicalMs)
}

/** Returns one finding per topic, which names the partition that has waited longest. */
export function stuckConsumers({
  group,
  waits,
  commitDelaysMs,
}: ConsumerFacts): Guarded<Finding>[] {
  const limitMs = limitMsOf(STUCK_MS, commitDelaysMs)
  const stuck = waits.filter(({ waitedMs }) => waitedMs >= limitMs)
  stuck.sort((a, b) => b.waitedMs - a.waitedMs || a.partition - b.partition)
  return [...new Set(stuck.map(({ topic }) => topic))].map((topic) => {
    const [worst, ...others] = stuck.filter((wait) => wait.topic === topic)
    return findingOf(group, worst!, others)
  })
}

function findingOf(group: string, wait: Wait, others: readonly Wait[]): Guarded<Finding> {
  const { topic, partition, offset, isCommitted, waitedMs, owner } = wait
  const place = `${topic}-${partition}`
  const more = others.length === 0 ? '' : ` and ${counted(others.length, 'other partition')}`
  return {
    ...ofKind('stuck-consumer'),
    title: `Group ${nameText(group)} is stuck on ${place}${more}`,
    resource: place,
    subject: { group, topic, partition, ...(isCommitted && { offset: String(offset) }) },
    ...([wait, ...others].every((one) => !one.isCommitted) && { conditions: ['uncommitted'] }),
    ...explanationOf(place, wait),
    details: detailsOf({
      Member: owner?.memberId,
      'Client ID': owner?.clientId,
      Host: owner && hostOf(owner),
      'Next record': isCommitted ? offset : null,
      'Other stuck partitions': others.map((one) => one.partition).join(', '),
    }),
    durationMs: Math.round(waitedMs),
    needs: [describeGroup(group), describeTopic(topic)],
  }
}

function explanationOf(place: string, { offset, isCommitted, lag, waitedMs }: Wait) {
  const waited = durationText(waitedMs)
  if (isCommitted) {
    return {
      evidence:
        `The committed offset of ${place} has stayed at ${offset} for ${waited}, ` +
        `although the partition is assigned and has ${counted(lag, 'unread record')}.`,
      action:
        'Check the log of the consumer, which may fail or hang on the record at offset ' +
        `${offset}. To skip that record, stop the consumers and reset the offset.`,
    }
  }
  return {
    evidence:
      `The group has no committed offset in ${place}, although the partition is assigned and ` +
      `has received ${counted(lag, 'record')} since then, the first of them ${waited} ago.`,
    action:
      'Check the log of the consumer, which may fail or hang on one of its first records. ' +
      'If it stores its offsets elsewhere or needs none, ignore this finding.',
  }
}

/** `finishDelaysMs` says how long the queue's backlog recently waited for a job to finish. */
export function stuckQueues(
  group: string,
  waits: readonly QueueWait[],
  finishDelaysMs: readonly number[],
): Guarded<Finding>[] {
  const limitMs = limitMsOf(QUEUE_STUCK_MS, finishDelaysMs)
  return waits
    .filter(({ waitedMs, rateIntervalMs = 0 }) => waitedMs >= limitMs + rateIntervalMs)
    .map(({ topic, partition, offset, lag, waitedMs, workers }) => ({
      ...ofKind('stuck-consumer'),
      title: `Queue ${nameText(group)} is stuck on ${topic}`,
      resource: topic,
      subject: { group, topic, partition, offset: String(offset) },
      evidence:
        `No job has finished for ${durationText(waitedMs)}, although the queue has ` +
        `${counted(workers.length, 'worker')} and ${counted(lag, 'unfinished job')}.`,
      action:
        'Check the logs of the workers, which may hang on their jobs. ' +
        'Restarting a worker releases its jobs to the others.',
      details: detailsOf({
        Hosts: [...new Set(workers.map(hostOf))].slice(0, LISTED_HOSTS_MAX).join(', '),
        'Next job': `${topic}-${partition} at offset ${offset}`,
      }),
      durationMs: Math.round(waitedMs),
      needs: [describeGroup(group), describeTopic(topic)],
    }))
}

const hostOf = ({ clientHost }: Owner) => clientHost.replace(/^\//, '')
