/** Verifies dead letters, and produces their jobs to their queues again. */

import type { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import {
  addAgain,
  expectJob,
  expectReplayable,
  ID_IN_USE,
  type QueueAccess,
  ReplayMarks,
  ReplayPlanner,
  type ReplayWriter,
} from '../../libraries/client/admin/replay.ts'
import { originOf } from '../../libraries/client/dead-letters.ts'
import type { Replay } from '../api/groups.ts'
import type { RequestOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { int64Of } from '../cluster/lists.ts'
import { settled } from '../cluster/retries.ts'
import { asConflict, expectPermission, HttpError, invalidRequest } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { OriginChecks } from './origin-checks.ts'
import { produceRecord, writableTopic } from './produce.ts'
import type { RecordReader } from './record-reader.ts'

export const HEADER_PREFIX = '__dlq.errors.'

type Outcome = Omit<Replay['jobs'][number], 'partition' | 'offset'>

/** Adds the mark of one letter. */
type Mark = (before: ReplayProgress) => ReplayProgress

const failed = (error: string): Outcome => ({ target: null, isSkipped: false, error })

/**
 * Replays one job at a time in log order, so that jobs with the same key keep their order. For the
 * same reason, it stops at an error that is not the fault of the letter. `stoppedAt` is the
 * position of that job in log order. `wholeKey` says that the jobs are the oldest pending ones with
 * this key, so that one mark can stand for all of them until a job is left out.
 */
export async function replayInOrder(
  reader: RecordReader,
  { topic, jobs, ...options }: RequestOf<'replayJobs'>,
  context: ApiContext,
  wholeKey?: Buffer,
): Promise<{ jobs: Replay['jobs']; stoppedAt: number | undefined }> {
  context.cluster.topic(topic, 'read')
  const distinct = Map.groupBy(jobs, ({ partition, offset }) => `${partition}/${BigInt(offset)}`)
  const requested = [...distinct.values()].map(([job]) => job!)
  const inLogOrder = requested.toSorted(
    (a, b) => a.partition - b.partition || Number(a.offset) - Number(b.offset),
  )
  const origins = new OriginChecks(context, topic)
  const outcomes = new Map<object, Outcome>()
  let stoppedAt: number | undefined
  let key = wholeKey
  for (const [at, job] of inLogOrder.entries()) {
    const offset = Number(job.offset)
    const mark: Mark = (before) =>
      key ? before.withKeyBelow(key, offset + 1) : before.with(offset)
    const found = await settled(
      replay(reader, origins, { topic, ...job }, context, options, mark).catch(
        asConflict('REPLAY_REJECTED'),
      ),
    )
    const isFailed = found instanceof HttpError
    outcomes.set(job, isFailed ? failed(found.message) : found)
    if (isFailed || found.error !== null) key = undefined
    if (!isFailed || (found.status < 500 && found.status !== 429)) continue
    stoppedAt = at
    break
  }
  const unreached = failed('The replay stopped at an earlier job, to keep the order')
  return {
    jobs: requested.map((job) => ({ ...job, ...(outcomes.get(job) ?? unreached) })),
    stoppedAt,
  }
}

async function replay(
  reader: RecordReader,
  origins: OriginChecks,
  address: { readonly topic: string; readonly partition: number; readonly offset: string },
  context: ApiContext,
  { dryRun = false, allowUnverified = false }: Omit<RequestOf<'replayJobs'>, 'topic' | 'jobs'>,
  mark: Mark,
): Promise<Outcome> {
  const letter = (await reader.readOne(address, context, 'raw')).match.raw!
  const origin = originOf(letter)
  if (origin === undefined) throw invalidRequest(`The record has no ${HEADER_PREFIX}* headers`)
  expectJob({ record: letter, origin }, address.topic)
  const { topic, group } = origin
  writableTopic(context.cluster, topic)
  const marks = new ReplayMarks(adminRequests(context.cluster), address, { topic, group })
  const progress = await marks.read()
  const letterOffset = Number(address.offset)
  if (progress.has(letterOffset, letter.key)) return { target: null, isSkipped: true, error: null }
  await origins.expectGenuine(origin)
  expectStorable(context, marks, mark(progress))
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
  const planner = new ReplayPlanner(adminRequests(context.cluster), queue, allowUnverified)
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
    async mark(keptOffsets) {
      if (keptOffsets.length > 0) return false
      failure = await settled(marks.read().then((now) => marks.write(mark(now))))
      return failure === undefined
    },
  }
  const revived = {
    job,
    letter: { ...address, offset: letterOffset, timestampMs: letter.timestampMs },
  }
  const [requests, source] = [adminRequests(context.cluster), { queue: topic, group }]
  if (dryRun) await expectReplayable(requests, source, partition)
  const [added] = dryRun ? [] : await addAgain(requests, source, [revived], writer)
  if (added?.isIdInUse) return failed(`The dead letter ${ID_IN_USE.doubt}`)
  if (added?.existed) return { target: null, isSkipped: true, error: null }
  const target = { topic, partition, offset: int64Of(added?.offset ?? null) }
  const error =
    failure instanceof HttpError
      ? `The job was produced, but is not marked as replayed: ${failure.message}`
      : null
  return { target, isSkipped: false, isUnverified, error }
}

/** Throws if the progress could not be stored, which must be known before a job is produced. */
export function expectStorable(
  { cluster }: ApiContext,
  marks: ReplayMarks,
  progress: ReplayProgress,
) {
  expectPermission(cluster.permissions, 'read', 'group', marks.groupId)
  const lengthMax = cluster.node.member.settings().number('offset.metadata.max.bytes')
  if (progress.toCommit().committedMetadata.length <= lengthMax) return
  throw invalidRequest(
    'Too many jobs have been handled out of order for offset.metadata.max.bytes; ' +
      'replay or discard the older ones first, or replay all of them with `odradek queue replay`',
  )
}
