/**
 * Replays dead letters, for the command line, the HTTP API and `client.admin`. The offsets of the
 * consumer group `GROUP.replay.QUEUE` record which have been replayed.
 */
import { crc32c } from '../../../base/crc32c.ts'
import { UserError } from '../../../base/errors.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import { commandOf } from '../../../base/shell-command.ts'
import type { LogRecord } from '../../../base/wire/batch/records.ts'
import {
  CLUSTER_AUTHORIZATION_FAILED,
  GROUP_ID_NOT_FOUND,
  MESSAGE_TOO_LARGE,
  POLICY_VIOLATION,
  SECURITY_DISABLED,
  UNSUPPORTED_VERSION,
} from '../../../base/wire/errors.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import {
  CONFIRM,
  FIND,
  ID_HEADER,
  ID_LENGTH_MAX,
  REPLAY,
} from '../../../base/wire/messages/1000-queue-jobs.ts'
import { replayGroupOf } from '../../../base/wire/queue/replay-groups.ts'
import { MERGING_RETENTION_MS, ReplayProgress } from '../../../base/wire/queue/replay-progress.ts'
import { type Origin, writerOf } from '../dead-letters.ts'
import { ClientError, hasCode } from '../errors.ts'
import { findAcls } from './acls.ts'
import {
  BLANK,
  contentsOf,
  type JobCall,
  type JobOutcome,
  performAll,
  ReplayRejectedError,
} from './job-operations.ts'
import { lookUpOffsets, lookUpRange } from './offset-lookup.ts'
import type { QueueGroup } from './queue-settings.ts'
import { type AdminRequests, ask, once, succeeded } from './requests.ts'
import { replayOf, verify } from './verify-letters.ts'

/** The last version of OffsetFetch that takes a single group. */
const FETCH_ONE_GROUP = 7
/** The last version of OffsetCommit that has a retention time. */
const COMMIT_WITH_RETENTION = 4

/** The replays of one queue and share group, in one partition of their dead-letter topic. */
export class ReplayMarks {
  readonly groupId: string
  readonly #requests: AdminRequests
  readonly #topic: string
  readonly #partition: number
  /** The end of the log at the last lookup. */
  #endOffset = 0

  constructor(
    requests: AdminRequests,
    { topic, partition }: { readonly topic: string; readonly partition: number },
    source: { readonly topic: string; readonly group: string },
  ) {
    this.groupId = replayGroupOf(source)
    this.#requests = requests
    this.#topic = topic
    this.#partition = partition
  }

  async read(): Promise<ReplayProgress> {
    const progress = await this.#fetch()
    if (progress.endOffset > this.#endOffset) {
      const lookup = { topic: this.#topic, partitions: [this.#partition], at: 'latest' } as const
      this.#endOffset = (await lookUpOffsets(this.#requests, lookup)).get(this.#partition)!
    }
    return progress.within(this.#endOffset)
  }

  #fetch(): Promise<ReplayProgress> {
    const { groupId } = this
    const topics = [{ name: this.#topic, partitionIndexes: [this.#partition] }]
    const body = { groupId, topics, requireStable: false }
    const request = { to: { group: groupId }, api: offsetFetch, body }
    return ask(this.#requests, { ...request, newestVersion: FETCH_ONE_GROUP }, (response) => {
      if (response.errorCode === GROUP_ID_NOT_FOUND) return ReplayProgress.of()
      const what = `offsets of group ${groupId}`
      return ReplayProgress.of(succeeded(succeeded(response, what).topics[0]?.partitions[0], what))
    })
  }

  /** Adds to the stored progress, which another replay may have changed. */
  async write(progress: ReplayProgress): Promise<void> {
    const { groupId } = this
    const partitions = [{ partitionIndex: this.#partition, ...progress.toCommit() }]
    const topics = [{ name: this.#topic, partitions }]
    const member = { groupId, generationIdOrMemberEpoch: -1, memberId: '' }
    const body = { ...member, retentionTimeMs: MERGING_RETENTION_MS, topics }
    const request = { to: { group: groupId }, api: offsetCommit, body, isChange: true }
    await ask(this.#requests, { ...request, newestVersion: COMMIT_WITH_RETENTION }, (response) =>
      succeeded(response.topics[0]?.partitions[0], `offsets of group ${groupId}`),
    )
  }
}

export interface DeadLetter<R extends LogRecord = LogRecord> {
  readonly record: R
  readonly origin: Origin
}

export type Job = ReturnType<typeof replayOf>

/** A job with the position and the time of its dead letter. */
export interface Revived {
  readonly job: Job
  readonly letter: {
    readonly topic: string
    readonly partition: number
    readonly offset: number
    readonly timestampMs: number
  }
}

export interface ReplayWriter {
  /** Appends jobs as ordinary records, and returns their offsets. */
  produce(jobs: readonly Job[]): Promise<readonly number[]>
  /** Records the letters as replayed, except at these offsets. Returns false if that has failed. */
  mark(keptOffsets: readonly number[]): Promise<boolean>
}

/** With `existed`, the job was not added: its ID is in use, or else another replay has added it. */
type Added = JobOutcome & { readonly isIdInUse: boolean }

export const ID_IN_USE = {
  kind: 'idInUse',
  doubt: 'has the ID of an unfinished job; replay it again when that job has finished',
} as const

/** After these errors the job is not in the queue, and it may fit as an ordinary record. */
const NOT_INDEXED = [UNSUPPORTED_VERSION, POLICY_VIOLATION, MESSAGE_TOO_LARGE]

const isNotIndexed = (error: Error) =>
  error instanceof ClientError ? error.code === 'unsupported' : hasCode(error, NOT_INDEXED)

/** Throws UserError if the letter is that of a consumer or a stream application. */
export function expectJob({ record, origin }: DeadLetter, deadLetter: string): void {
  const { topic, group } = origin
  const writer = writerOf(record, origin)
  if (writer === 'queue') return
  const flags = ['--group', group, '--dead-letter', deadLetter]
  const discard = commandOf('npx odradek queue discard', [topic], flags)
  const options = `{ group: '${group}', deadLetter: '${deadLetter}', handler }`
  const text =
    `only a queue takes records back, and ${group} is a consumer or a stream application. ` +
    `Handle its dead letters with client.admin.replayDeadLetters(topic('${topic}', codecs), ` +
    `${options}), or discard them with \`${discard}\``
  throw new UserError(text, 1, { code: 'conflict' })
}

/** Throws UserError if the leader of a partition would reject the group's dead letters. */
export async function expectReplayable(requests: AdminRequests, source: QueueGroup, home: number) {
  const operation = { ...BLANK, kind: FIND, id: 'replay', home }
  await performReplay(requests, source, [{ operation, mayExist: false }])
}

async function performReplay(requests: AdminRequests, source: QueueGroup, calls: JobCall[]) {
  const { queue, group } = source
  const options = { isTolerated: isNotIndexed, replayGroup: group }
  return performAll(requests, queue, calls, options).catch((cause: unknown) => {
    if (!(cause instanceof ReplayRejectedError)) throw cause
    const text =
      `cannot replay to ${queue}: ${cause.message} Pass the failed jobs to the group's handler ` +
      `instead, with queue.replay({ group: '${group}', handler })`
    throw new UserError(text, 1, { code: 'conflict', cause })
  })
}

/**
 * Adds jobs to their queue again, and then marks the letters of those that the queue now has.
 * Where the leader cannot tell, as on Kafka, an interruption can repeat jobs, but cannot skip any.
 * Throws UserError unless the topic is a queue of only this group, which the leader decides.
 */
export async function addAgain(
  requests: AdminRequests,
  source: QueueGroup,
  revived: readonly Revived[],
  writer: ReplayWriter,
): Promise<Added[]> {
  const calls = revived.map(({ job, letter: { topic, partition, offset, timestampMs } }) => {
    const checksum = (text: string) => crc32c(Buffer.from(text), 0, text.length) | 0
    const name = `letter ${checksum(topic)} ${partition} ${offset} ${timestampMs}`
    const id = job.headers.findLast(({ key }) => key === ID_HEADER)?.value?.toString() ?? ''
    const mayExist = id !== '' && id.length <= ID_LENGTH_MAX
    const identity = { id: mayExist ? id : name, token: checksum(name), home: job.partition }
    return { operation: { ...BLANK, kind: REPLAY, ...identity, ...contentsOf(job) }, mayExist }
  })
  const indexed = await performReplay(requests, source, calls)
  const others = revived.flatMap(({ job }, at) => (indexed[at] === undefined ? job : []))
  const offsets = others.length === 0 ? [] : await writer.produce(others)
  let next = 0
  const outcomes = revived.map(({ job: { partition } }, at): Added => {
    const one: JobOutcome = indexed[at] ?? { partition, offset: offsets[next++]!, existed: false }
    return { ...one, isIdInUse: one.existed && !one.isSameJob && calls[at]!.mayExist }
  })
  const kept = revived.flatMap(({ letter }, at) => (outcomes[at]!.isIdInUse ? letter.offset : []))
  if (await writer.mark(kept)) {
    const confirmations = calls.flatMap(({ operation: { id, token } }, at) => {
      const home = indexed[at]?.partition
      const operation = { ...BLANK, kind: CONFIRM, id, token, home: home! }
      return home === undefined ? [] : { operation, mayExist: false }
    })
    await performAll(once(requests), source.queue, confirmations, { isTolerated: () => true })
  }
  return outcomes
}

/** Reads the queue, which a node and a remote client do in different ways. */
export interface QueueAccess {
  readonly partitionCount: number
  read(origin: Origin, isolation: 'committed' | 'uncommitted'): Promise<LogRecord | undefined>
}

interface Found {
  readonly job: Job
  /** The timestamp of the original record, or of its letter if that is unknown. */
  readonly timestampMs: number
}

/** What a replay does with a letter. `doubt` completes "The dead letter ...". */
export type Plan =
  | (Found & { readonly kind: 'verified'; readonly doubt?: undefined })
  | (Found & { readonly kind: 'unverified'; readonly doubt: string })
  | {
      readonly kind: 'held' | 'rejected' | 'gone' | 'duplicate' | 'idInUse'
      readonly job?: undefined
      readonly doubt: string
    }

/** Decides which dead letters of one topic a replay may add again, or pass to a handler. */
export class ReplayPlanner {
  readonly #requests: AdminRequests
  readonly #queue: QueueAccess
  readonly #allowsUnverified: boolean
  readonly #ranges = new Map<number, { earliest: number; latest: number }>()
  #hasAcls: boolean | undefined

  constructor(requests: AdminRequests, queue: QueueAccess, allowsUnverified: boolean) {
    this.#requests = requests
    this.#queue = queue
    this.#allowsUnverified = allowsUnverified
  }

  /**
   * Verifies a letter against the queue. One that can be neither confirmed nor refuted is `held`,
   * unless the caller allows it.
   */
  async plan({ record, origin }: DeadLetter): Promise<Plan> {
    const queue = this.#queue
    const hasPartition = origin.partition < queue.partitionCount
    const original = hasPartition
      ? ((await queue.read(origin, 'committed')) ??
        ((await queue.read(origin, 'uncommitted')) && 'uncommitted'))
      : undefined
    const { job: found, doubt, isGone, isBare } = verify(record, origin, original)
    if (found === undefined) return { kind: isGone ? 'gone' : 'rejected', doubt: doubt! }
    const job = replayOf(found, origin, queue.partitionCount)
    const timestampMs = origin.timestampMs ?? found.timestampMs
    const verified = { kind: 'verified', job, timestampMs } as const
    if (doubt === undefined) return verified
    // Genuine letters lose their evidence in these two ways. Without ACLs, whoever could forge one
    // could also write to the queue, so the replay lends nobody a permission.
    const isPlausible =
      isBare || (hasPartition && (await this.#hasExpired(origin, original === undefined)))
    if (isPlausible && !(await this.#isUnderAcls(origin.topic))) return verified
    return this.#allowsUnverified
      ? { ...verified, kind: 'unverified', doubt }
      : { kind: 'held', doubt }
  }

  /** A queue also removes expired jobs from behind an unfinished one, which leaves a gap. */
  async #hasExpired({ topic, partition, offset }: Origin, isAbsent: boolean): Promise<boolean> {
    const isBelow = ({ earliest = 0, latest = 0 } = {}) => offset < (isAbsent ? latest : earliest)
    if (!isBelow(this.#ranges.get(partition))) {
      this.#ranges.set(partition, await lookUpRange(this.#requests, { topic, partition }))
    }
    return isBelow(this.#ranges.get(partition))
  }

  async #isUnderAcls(resourceName: string): Promise<boolean> {
    const filter = {
      resourceType: RESOURCES.topic,
      resourceName,
      patternType: PATTERNS.literal,
      principal: null,
      host: null,
      operation: OPERATIONS.write,
      permissionType: PERMISSIONS.allow,
    }
    this.#hasAcls ??= await findAcls(this.#requests, [filter]).then(
      () => true,
      (error: unknown) => {
        if (!hasCode(error, [SECURITY_DISABLED, CLUSTER_AUTHORIZATION_FAILED])) throw error
        return error.code !== SECURITY_DISABLED
      },
    )
    return this.#hasAcls
  }
}
