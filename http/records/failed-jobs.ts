/** Lists the failed jobs in a dead-letter topic, and finds out which have been handled. */

import type { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import { ReplayMarks } from '../../libraries/client/admin/replay.ts'
import { plainTextOf } from '../api/display.ts'
import type { FailedJob } from '../api/groups.ts'
import type { TopicRecord } from '../api/records.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { settled } from '../cluster/retries.ts'
import { HttpError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { readPage } from './browse.ts'
import { PendingLetters } from './pending-letters.ts'
import { pageLimits, type RecordReader } from './record-reader.ts'
import { HEADER_PREFIX } from './replay.ts'

/** After this time, a list returns the pending jobs that it has found so far. */
const FILLING_MS_MAX = 2000

export async function listFailedJobs(
  reader: RecordReader,
  { group, key, pending = false, ...request }: RequestOf<'failedJobs'>,
  context: ApiContext,
): Promise<ResponseOf<'failedJobs'>> {
  const { topic, limit = pageLimits().matchesMax } = request
  const { clock } = context.cluster
  const filter = Object.entries({ [`header.${HEADER_PREFIX}group`]: group, key })
    .flatMap(([path, value]) => (value === undefined ? [] : `${path} = ${JSON.stringify(value)}`))
    .join(' and ')
  const selection = { ...request, filter, keyDecoder: key === undefined ? 'auto' : 'text' } as const
  let { cursor } = request
  if (pending && group !== undefined) cursor ??= await pendingCursor(reader, topic, group, context)
  const untilMs = clock.monotonicMs() + FILLING_MS_MAX
  const jobs: FailedJob[] = []
  for (;;) {
    const page = { ...selection, cursor, limit: limit - jobs.length }
    const { records, end } = await readPage(reader, page, context, { isSearch: false })
    const found = await withReplays(reader, records.map(jobOf), topic, context)
    jobs.push(...found.filter(({ isReplayed }) => !(pending && isReplayed)))
    const isOver = jobs.length >= limit || end.reason !== 'limit' || clock.monotonicMs() > untilMs
    if (!pending || isOver || end.cursor === null) return { jobs, end }
    cursor = end.cursor
  }
}

/** Leaves out the start of each partition, in which all of the group's letters are handled. */
async function pendingCursor(
  reader: RecordReader,
  topic: string,
  group: string,
  context: ApiContext,
) {
  const { id: topicId } = context.cluster.topic(topic, 'read')
  const pending = await new PendingLetters(reader, context, group).ranges(topic)
  if (pending === null) return undefined
  const ranges = [...Map.groupBy(pending, ({ partition }) => partition)].map(
    ([partition, same]) => ({
      partition,
      fromOffset: Math.min(...same.map(({ fromOffset }) => Number(fromOffset))),
      toOffset: Math.max(...same.map(({ toOffset }) => Number(toOffset))),
    }),
  )
  // A cursor needs at least one range.
  if (ranges.length === 0) ranges.push({ partition: 0, fromOffset: 0, toOffset: 0 })
  return reader.cursors.encode({ topicId, ranges, unresolved: [] }, context.account)!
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

function plainKeyOf({ key }: TopicRecord): Buffer | null | undefined {
  if (key === null) return null
  const text = plainTextOf(key)
  return text === undefined ? undefined : Buffer.from(text)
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
    const place = `${record.partition} ${marks.groupId}`
    const progress = await reads.getOrInsertComputed(place, () => settled(marks.read()))
    if (progress instanceof HttpError) return job
    const isReplayed = progress.has(Number(record.offset), null)
    if (isReplayed || !progress.hasKeys) return { ...job, isReplayed }
    const { partition, offset } = record
    const key = plainKeyOf(record)
    if (key !== undefined) return { ...job, isReplayed: progress.has(Number(offset), key) }
    // A listed record has only the decoded beginning of any other key.
    const found = await settled(reader.readOne({ topic, partition, offset }, context, 'raw'))
    if (found instanceof HttpError) return job
    return { ...job, isReplayed: progress.has(Number(offset), found.match.raw!.key) }
  }
  return Promise.all(jobs.map(withReplay))
}
