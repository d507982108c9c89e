/** Lists queues, and reads and replays the failed jobs in their dead-letter topics (KIP-1191). */

import { counted } from '../../base/units.ts'
import type { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import { ReplayMarks } from '../../libraries/client/admin/replay.ts'
import type { FailedJob, GroupSummary } from '../api/groups.ts'
import type { TopicRecord } from '../api/records.ts'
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
import { nodeUnion, type UserCluster } from '../cluster/user-cluster.ts'
import { HttpError } from '../server/errors.ts'
import { Lanes } from '../server/fair-shares.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import { readPage } from './browse.ts'
import { queueJobHandlers } from './queue-jobs.ts'
import { replayQueue } from './queue-replay.ts'
import type { RecordReader } from './record-reader.ts'
import { HEADER_PREFIX, replayInOrder } from './replay.ts'

export function queueHandlers(reader: RecordReader): Handlers {
  // A page polls one list for each queue, so a user's lists take turns instead of being rejected.
  const lists = new Lanes(1)
  return {
    ...queueJobHandlers(reader),
    queues: listQueues,
    replayQueue: (request, context) => replayQueue(reader, request, context),

    async failedJobs({ group, ...request }, context) {
      const filter =
        group === undefined ? '' : `header.${HEADER_PREFIX}group = ${JSON.stringify(group)}`
      const { records, end } = await lists.run(context.account, () =>
        readPage(reader, { ...request, filter }, context, { isSearch: false }),
      )
      return { jobs: await withReplays(reader, records.map(jobOf), request.topic, context), end }
    },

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
      failedAtMost: int64Of(count && Math.min(count, await unmarked(cluster, summary, sizes))),
    }
  })
  const unreachableNodes = nodeUnion(groups.unreachableNodes, sizes.unreachableNodes)
  return { items: await Promise.all(items), total: groups.total, unreachableNodes }
}

/** Counts the offsets that the group's replay progress does not cover, without reading records. */
async function unmarked(
  cluster: UserCluster,
  { group, topics }: GroupSummary,
  sizes: Awaited<ReturnType<typeof logSizes>>,
): Promise<number> {
  let count = topics.length === 0 ? Infinity : 0
  for (const queue of topics) {
    const topic = deadLetterTopicOf(cluster.node, group, cluster.permissions, queue)
    if (topic === null) continue
    for (const { index: partition } of cluster.image.topics.get(topic)?.partitions ?? []) {
      const log = sizes.of(topic, partition)
      if (!log || log.startOffset === log.endOffset) continue
      const source = { topic: queue, group }
      const marks = new ReplayMarks(adminRequests(cluster), { topic, partition }, source)
      if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return Infinity
      const progress = await settled(marks.read())
      if (progress instanceof HttpError) return Infinity
      count += progress.countOthers(log.startOffset, log.endOffset)
    }
  }
  return count
}

type HeaderLookup = (name: string) => string | undefined

const integerIn = (text: string | undefined): number | null =>
  text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : null

function sourceOf(header: HeaderLookup): FailedJob['source'] {
  const topic = header('topic')
  const partition = integerIn(header('partition'))
  const offset = integerIn(header('offset'))
  if (topic === undefined || partition === null || offset === null) return null
  return { topic, partition, offset: String(offset) }
}

function jobOf(record: TopicRecord): FailedJob {
  const header: HeaderLookup = (name) =>
    record.headers.findLast((one) => one.name === HEADER_PREFIX + name)?.value?.text
  return {
    record,
    group: header('group') ?? null,
    source: sourceOf(header),
    deliveryCount: integerIn(header('delivery.count')),
    message: header('message') ?? null,
    isReplayed: null,
  }
}

function withReplays(
  reader: RecordReader,
  jobs: readonly FailedJob[],
  topic: string,
  context: ApiContext,
): Promise<FailedJob[]> {
  const { cluster } = context
  const reads = new Map<string, Promise<ReplayProgress | HttpError>>()
  const withReplay = async (job: FailedJob) => {
    const { group, source, record } = job
    if (group === null || source === null) return job
    const marks = new ReplayMarks(
      adminRequests(cluster),
      { ...record, topic },
      { ...source, group },
    )
    if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return job
    const key = `${record.partition} ${marks.groupId}`
    const progress = await reads.getOrInsertComputed(key, () => settled(marks.read()))
    if (progress instanceof HttpError) return job
    const isReplayed = progress.has(Number(record.offset), null)
    if (isReplayed || !progress.hasKeys) return { ...job, isReplayed }
    // A listed record has only the decoded beginning of its key.
    const { partition, offset } = record
    const found = await settled(reader.readOne({ topic, partition, offset }, context, 'raw'))
    if (found instanceof HttpError) return job
    return { ...job, isReplayed: progress.has(Number(offset), found.match.raw!.key) }
  }
  return Promise.all(jobs.map(withReplay))
}
