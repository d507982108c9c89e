/** Lists queues, and reads and replays the failed jobs in their dead-letter topics (KIP-1191). */

import { counted } from '../../base/units.ts'
import { ReplayMarks } from '../../libraries/client/admin/replay.ts'
import type { GroupSummary } from '../api/groups.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import {
  deadLetterTopicOf,
  deadLetterTopicsOf,
  lacksDeadLetterTopic,
  pauseOf,
} from '../cluster/group-queries.ts'
import { listGroups } from '../cluster/groups.ts'
import { int64Of, sumOf } from '../cluster/lists.ts'
import { logSizes } from '../cluster/log-sizes.ts'
import { settled } from '../cluster/retries.ts'
import { nodeUnion } from '../cluster/user-cluster.ts'
import { HttpError } from '../server/errors.ts'
import { Lanes } from '../server/fair-shares.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import { listFailedJobs } from './failed-jobs.ts'
import { PendingLetters, totalOf } from './pending-letters.ts'
import { queueJobHandlers } from './queue-jobs.ts'
import { replayQueue } from './queue-replay.ts'
import type { RecordReader } from './record-reader.ts'
import { replayInOrder } from './replay.ts'

export function queueHandlers(reader: RecordReader): Handlers {
  // A page polls one list for each queue, so a user's lists take turns instead of being rejected.
  const lists = new Lanes(1)
  return {
    ...queueJobHandlers(reader),
    queues: (request, context) => listQueues(reader, request, context),
    replayQueue: (request, context) => replayQueue(reader, request, context),

    failedJobs: (request, context) =>
      lists.run(context.account, () => listFailedJobs(reader, request, context)),

    async replayJobs({ topic, jobs, ...options }, context) {
      const { jobs: results } = await replayInOrder(reader, { topic, jobs, ...options }, context)
      const targets = [...new Set(results.flatMap(({ target }) => target?.topic ?? []))]
      const replayed = results.filter(({ target }) => target !== null).length
      const skipped = results.filter(({ isSkipped }) => isSkipped).length
      const unverified = results.filter((one) => one.isUnverified && one.target !== null).length
      return {
        isApplied: !options.dryRun && replayed > 0,
        summary:
          `Produce ${replayed} of ${counted(results.length, 'job')} from ${topic} to ` +
          `${targets.join(', ') || 'their queues'} again.` +
          (unverified === 0 ? '' : ` ${counted(unverified, 'job')} cannot be verified.`) +
          (skipped === 0 ? '' : ` Skip ${counted(skipped, 'job')} already replayed.`),
        command: '',
        jobs: results,
      }
    },
  }
}

async function listQueues(
  reader: RecordReader,
  request: RequestOf<'queues'>,
  context: ApiContext,
): Promise<ResponseOf<'queues'>> {
  const { cluster } = context
  const [groups, sizes] = await Promise.all([
    listGroups({ ...request, type: 'share' }, context),
    logSizes(cluster, null),
  ])
  const items = groups.items.map(async (summary) => {
    const deadLetterTopic = deadLetterTopicOf(cluster.node, summary.group, cluster.permissions)
    const logs = deadLetterTopicsOf(cluster.node, summary, cluster.permissions).flatMap(
      (topic) =>
        cluster.image.topics.get(topic)?.partitions.map(({ index }) => sizes.of(topic, index)) ??
        [],
    )
    const count =
      logs.length === 0 ? null : sumOf(logs.map((log) => log && log.endOffset - log.startOffset))
    const pending = count ? await unmarked(reader, context, summary, sizes) : undefined
    const keepsDeadLetters =
      deadLetterTopic !== null ||
      logs.length > 0 ||
      (lacksDeadLetterTopic(cluster, summary.group) ? false : null)
    return {
      ...summary,
      ...pauseOf(cluster.node, summary),
      deadLetterTopic,
      keepsDeadLetters,
      deadLetters: int64Of(count),
      failedAtMost: int64Of(count && Math.min(count, pending!.count)),
      isFailedExact: count === 0 || pending?.isExact === true,
    }
  })
  const unreachableNodes = nodeUnion(groups.unreachableNodes, sizes.unreachableNodes)
  return { items: await Promise.all(items), total: groups.total, unreachableNodes }
}

const UNKNOWN = { count: Infinity, isExact: false }

/**
 * Counts the offsets that the group's replay progress does not cover. It reads records only if
 * letters have been marked by key, because those marks have no offsets.
 */
async function unmarked(
  reader: RecordReader,
  context: ApiContext,
  { group, topics }: GroupSummary,
  sizes: Awaited<ReturnType<typeof logSizes>>,
): Promise<{ count: number; isExact: boolean }> {
  const { cluster } = context
  let count = topics.length === 0 ? Infinity : 0
  let hasKeys = false
  for (const queue of topics) {
    const topic = deadLetterTopicOf(cluster.node, group, cluster.permissions, queue)
    if (topic === null) continue
    for (const { index: partition } of cluster.image.topics.get(topic)?.partitions ?? []) {
      const log = sizes.of(topic, partition)
      if (!log || log.startOffset === log.endOffset) continue
      const source = { topic: queue, group }
      const marks = new ReplayMarks(adminRequests(cluster), { topic, partition }, source)
      if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return UNKNOWN
      const progress = await settled(marks.read())
      if (progress instanceof HttpError) return UNKNOWN
      hasKeys ||= progress.hasKeys
      count += progress.countOthers(log.startOffset, log.endOffset)
    }
  }
  const letters = new PendingLetters(reader, context, group)
  const found =
    hasKeys && (await settled(letters.expectRanges().then((ranges) => letters.count(ranges))))
  if (!found || found instanceof HttpError) return { count, isExact: count === 0 }
  return { count: totalOf(found), isExact: found.every(({ isExact }) => isExact) }
}
