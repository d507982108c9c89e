/** Lists queues, and reads and replays the failed jobs in their dead-letter topics (KIP-1191). */

import { groupBy } from '../../base/group-by.ts'
import { counted } from '../../base/units.ts'
import {
  addAgain,
  type QueueAccess,
  ReplayMarks,
  ReplayPlanner,
  type ReplayWriter,
} from '../../libraries/client/admin/replay.ts'
import { OtherGroupsError, ReplayAudience } from '../../libraries/client/admin/replay-audience.ts'
import { originOf } from '../../libraries/client/dead-letters.ts'
import type { ReplayProgress } from '../../libraries/client/share/replay-progress.ts'
import type { FailedJob, Replay } from '../api/groups.ts'
import type { TopicRecord } from '../api/records.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import {
  deadLetterTopicOf,
  deadLetterTopicsOf,
  lacksDeadLetterTopic,
} from '../cluster/group-queries.ts'
import { listGroups } from '../cluster/groups.ts'
import { int64Of, sumOf } from '../cluster/lists.ts'
import { logSizes } from '../cluster/log-sizes.ts'
import { settled } from '../cluster/retries.ts'
import { nodeUnion } from '../cluster/user-cluster.ts'
import { expectPermission, HttpError, invalidRequest } from '../server/errors.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import { readPage } from './browse.ts'
import { OriginChecks } from './origin-checks.ts'
import { produceRecord, writableTopic } from './produce.ts'
import { queueJobHandlers } from './queue-jobs.ts'
import type { RecordReader } from './record-reader.ts'

const HEADER_PREFIX = '__dlq.errors.'

type Outcome = Omit<Replay['jobs'][number], 'partition' | 'offset'>

export function queueHandlers(reader: RecordReader): Handlers {
  return {
    ...queueJobHandlers(reader),
    queues: listQueues,

    async failedJobs({ group, ...request }, context) {
      const filter =
        group === undefined ? '' : `header.${HEADER_PREFIX}group = ${JSON.stringify(group)}`
      const { records, end } = await readPage(reader, { ...request, filter }, context)
      return { jobs: await withReplays(records.map(jobOf), request.topic, context), end }
    },

    async replayJobs({ topic, jobs, ...options }, context) {
      context.cluster.topic(topic, 'read')
      const distinct = groupBy(jobs, ({ partition, offset }) => `${partition}/${BigInt(offset)}`)
      const requested = [...distinct.values()].map(([job]) => job!)
      const inLogOrder = requested.toSorted(
        (a, b) => a.partition - b.partition || Number(a.offset) - Number(b.offset),
      )
      const origins = new OriginChecks(context, topic)
      const audience = new ReplayAudience(adminRequests(context.cluster), {
        deadLetterTopic: topic,
        allGroups: options.allGroups === true,
        howToAllow: 'replay for all groups (allGroups)',
      })
      const outcomes = new Map<object, Outcome>()
      // One at a time, so that jobs with the same key keep their order.
      for (const job of inLogOrder) {
        const found = await settled(
          replay(reader, { origins, audience }, { topic, ...job }, context, options).catch(
            refusalOf,
          ),
        )
        const isFailed = found instanceof HttpError
        outcomes.set(
          job,
          isFailed ? { target: null, isSkipped: false, error: found.message } : found,
        )
      }
      const results = requested.map((job) => ({ ...job, ...outcomes.get(job)! }))
      const targets = [...new Set(results.flatMap(({ target }) => target?.topic ?? []))]
      const replayed = results.filter(({ target }) => target !== null).length
      const skipped = results.filter(({ isSkipped }) => isSkipped).length
      const unverified = results.filter((one) => one.isUnverified && one.target !== null).length
      return {
        isApplied: !options.dryRun && replayed > 0,
        summary:
          `Produce ${replayed} of ${counted(results.length, 'job')} from ${topic} to ` +
          `${targets.join(', ') || 'their topics'} again` +
          (options.allGroups === true ? ', for every group that reads there.' : '.') +
          (unverified === 0 ? '' : ` ${counted(unverified, 'job')} cannot be verified.`) +
          (skipped === 0 ? '' : ` Skip ${counted(skipped, 'job')} already replayed or queued.`),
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
  const items = groups.items.map((summary) => {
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
    return { ...summary, deadLetterTopic, keepsDeadLetters, deadLetters: int64Of(count) }
  })
  const unreachableNodes = nodeUnion(groups.unreachableNodes, sizes.unreachableNodes)
  return { items, total: groups.total, unreachableNodes }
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
  jobs: readonly FailedJob[],
  topic: string,
  { cluster }: ApiContext,
): Promise<FailedJob[]> {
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
    if (!reads.has(key)) reads.set(key, settled(marks.read()))
    const progress = await reads.get(key)!
    if (progress instanceof HttpError) return job
    return { ...job, isReplayed: progress.has(Number(record.offset)) }
  }
  return Promise.all(jobs.map(withReplay))
}

async function replay(
  reader: RecordReader,
  { origins, audience }: { readonly origins: OriginChecks; readonly audience: ReplayAudience },
  address: { readonly topic: string; readonly partition: number; readonly offset: string },
  context: ApiContext,
  { dryRun = false, allowUnverified = false }: Omit<RequestOf<'replayJobs'>, 'topic' | 'jobs'>,
): Promise<Outcome> {
  const letter = (await reader.readOne(address, context, 'raw')).match.raw!
  const origin = originOf(letter)
  if (origin === undefined) throw invalidRequest(`The record has no ${HEADER_PREFIX}* headers`)
  const { topic, group } = origin
  writableTopic(context.cluster, topic)
  const marks = new ReplayMarks(adminRequests(context.cluster), address, { topic, group })
  const progress = await marks.read()
  const letterOffset = Number(address.offset)
  if (progress.has(letterOffset)) return { target: null, isSkipped: true, error: null }
  await origins.expectGenuine(origin)
  expectStorable(context, marks, progress.with(letterOffset))
  const queue: QueueAccess = {
    partitionCount: context.cluster.topic(topic, 'write').partitions.length,
    async read({ partition, offset }, isolation) {
      const source = { topic, partition, offset: String(offset) }
      const found = await settled(reader.readOne(source, context, 'raw', isolation === 'committed'))
      if (!(found instanceof HttpError)) return found.match.raw!
      if (found.status === 404) return undefined
      throw found
    },
  }
  const planner = new ReplayPlanner(
    adminRequests(context.cluster),
    queue,
    audience,
    allowUnverified,
  )
  const { kind, job, doubt } = await planner.plan({ record: letter, origin })
  const isUnverified = kind === 'held' || kind === 'unverified'
  if (job === undefined) {
    const advice = kind === 'held' ? '; if you trust it, allow unverified jobs' : ''
    const error = `The dead letter ${doubt}${advice}`
    return { target: null, isSkipped: false, isUnverified, error }
  }
  const { partition } = job
  context.cluster.leader(topic, partition)
  let failure: unknown
  const writer: ReplayWriter = {
    produce: async () => [await produceRecord(context.cluster, { topic, partition }, job)],
    async mark() {
      failure = await settled(marks.read().then((now) => marks.write(now.with(letterOffset))))
      return failure === undefined
    },
  }
  const revived = {
    job,
    letter: { ...address, offset: letterOffset, timestampMs: letter.timestampMs },
  }
  const [added] = dryRun
    ? []
    : await addAgain(adminRequests(context.cluster), topic, [revived], writer)
  if (added?.existed) return { target: null, isSkipped: true, error: null }
  const target = { topic, partition, offset: int64Of(added?.offset ?? null) }
  const error =
    failure instanceof HttpError
      ? `The job was produced, but is not marked as replayed: ${failure.message}`
      : null
  return { target, isSkipped: false, isUnverified, error }
}

function refusalOf(error: unknown): Outcome {
  if (!(error instanceof OtherGroupsError)) throw error
  const text = error.message[0]!.toUpperCase() + error.message.slice(1)
  return { target: null, isSkipped: false, needsAllGroups: true, error: text }
}

/** Throws if the progress could not be stored, which must be known before a job is produced. */
function expectStorable({ cluster }: ApiContext, marks: ReplayMarks, progress: ReplayProgress) {
  expectPermission(cluster.permissions, 'read', 'group', marks.groupId)
  const lengthMax = cluster.node.member.settings().number('offset.metadata.max.bytes')
  if (progress.toCommit().committedMetadata.length <= lengthMax) return
  throw invalidRequest(
    'Too many jobs have been replayed out of order for offset.metadata.max.bytes; ' +
      'replay the older ones first, or all of them with `odradek queue replay`',
  )
}
