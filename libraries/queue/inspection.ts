/** What a program can ask about its queue, and do to its failed jobs. */
import { UserError } from '../../base/errors.ts'
import { checkOptionNames } from '../../base/option-names.ts'
import { ID_HEADER } from '../../base/wire/messages/1000-queue-jobs.ts'
import {
  DeadLetters,
  decodeFailed,
  keyOf,
  replayDeadLetters,
} from '../client/admin/dead-letters.ts'
import { type QueueGroup, untilApplied } from '../client/admin/queue-settings.ts'
import {
  countJobs,
  countJobsOfKey,
  describeJobs,
  expectDefaultGroup,
  isQueuePaused,
  pauseQueue,
} from '../client/admin/queues.ts'
import { type AdminRequests, remoteRequests } from '../client/admin/requests.ts'
import type { ReplayOptions, ReplayResult } from '../client/admin/types.ts'
import type { Cluster } from '../client/cluster.ts'
import { withoutOrigin } from '../client/dead-letters.ts'
import { between, text, wholeMs } from '../client/options/values.ts'
import type { Codec } from '../client/topics/codec.ts'
import { decodeJob, headerOf, headersOf } from './context.ts'
import type {
  DeadLetterOptions,
  DrainOptions,
  FailedJob,
  GroupOptions,
  Handler,
  JobCounts,
  KeyFilter,
  Limit,
  Schedule,
} from './job.ts'

const POLL_MS = 50
const LISTED_DEFAULT = 100
const OF_LETTERS = { group: true, deadLetter: true, key: true } as const

export class Inspection {
  readonly #cluster: Cluster
  readonly #requests: AdminRequests
  readonly #source: QueueGroup

  constructor(cluster: Cluster, queue: string, group = queue) {
    this.#cluster = cluster
    this.#requests = remoteRequests(cluster)
    this.#source = { queue, group: text('group', group) }
  }

  /** Results about a group that has no workers would be misleading, so the default is checked. */
  static async of(cluster: Cluster, queue: string, group?: string): Promise<Inspection> {
    if (group === undefined) await expectDefaultGroup(remoteRequests(cluster), queue)
    return new Inspection(cluster, queue, group)
  }

  async schedules(): Promise<Schedule[]> {
    const described = await describeJobs(this.#requests, this.#source.queue, {
      listsSchedules: true,
    })
    return described
      .flatMap((one) => one?.schedules ?? [])
      .map(({ name, cron, timeZone, everyMs, nextMs }) => ({
        name,
        ...(cron === '' ? { every: everyMs } : { cron, timeZone }),
        next: nextMs === Number.MAX_SAFE_INTEGER ? null : new Date(nextMs),
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  async setPaused(isPaused: boolean, options: GroupOptions): Promise<void> {
    checkOptionNames(isPaused ? 'pause()' : 'resume()', options, { group: true })
    const settings = await pauseQueue(this.#requests, this.#source, isPaused)
    await untilApplied(this.#cluster, this.#source, settings)
  }

  isPaused(options: GroupOptions): Promise<boolean> {
    checkOptionNames('isPaused()', options, { group: true })
    return isQueuePaused(this.#requests, this.#source)
  }

  async counts(options: DeadLetterOptions & KeyFilter): Promise<JobCounts> {
    checkOptionNames('counts()', options, OF_LETTERS)
    const key = keyOf(options)
    const { waiting, delayed, running } = await (key === undefined
      ? countJobs(this.#requests, this.#source)
      : countJobsOfKey(this.#requests, this.#source, key))
    const failed = (await (await this.#letters(options))?.count()) ?? 0
    return { waiting, delayed, running, failed }
  }

  async drained(options: DrainOptions): Promise<void> {
    checkOptionNames('drained()', options, { group: true, timeout: true })
    const { clock } = this.#cluster
    const timeoutMs = wholeMs('timeout', options.timeout ?? '30s')
    const deadlineMs = clock.monotonicMs() + timeoutMs
    // A job can add another to a partition that has just been counted, so two counts must agree.
    for (let emptyAt: string | undefined; ; await this.#cluster.pause(POLL_MS)) {
      const { waiting, delayed, running, partitions } = await countJobs(
        this.#requests,
        this.#source,
      )
      const isEmpty = waiting + delayed + (running ?? 0) === 0
      const ends = partitions.map(({ endOffset }) => endOffset).join()
      if (isEmpty && ends === emptyAt) return
      if (clock.monotonicMs() >= deadlineMs && (!isEmpty || emptyAt !== undefined)) {
        throw new UserError(
          `queue ${this.#source.queue} did not drain in ${timeoutMs} ms: ${waiting} jobs are ` +
            `waiting, ${delayed} delayed and ${running ?? 'some of those'} running`,
          1,
          { code: 'timeout' },
        )
      }
      emptyAt = isEmpty ? ends : undefined
    }
  }

  async deadLetters<T>(
    options: DeadLetterOptions & KeyFilter & Limit,
    codec: Codec<T>,
  ): Promise<FailedJob<T>[]> {
    checkOptionNames('deadLetters()', options, { ...OF_LETTERS, limit: true })
    const limit = between('limit', options.limit ?? LISTED_DEFAULT, 1)
    const failed: FailedJob<T>[] = []
    for await (const { letters } of (await this.#letters(options))?.pages(limit) ?? []) {
      for (const { record, origin } of letters) {
        const decoded = await decodeFailed(() => decodeJob(codec, record))
        failed.push({
          job: 'value' in decoded ? decoded.value : undefined,
          id: headerOf(record, ID_HEADER) ?? null,
          key: record.key?.toString() ?? null,
          headers: headersOf(withoutOrigin(record)),
          partition: origin.partition,
          offset: origin.offset,
          error: origin.message,
          attempts: origin.deliveryCount,
          failedAt: new Date(record.timestampMs),
        })
      }
    }
    return failed
  }

  /** Only a replay into a handler needs the codec. */
  replay<T>(options: ReplayOptions<Handler<T>>, codec?: Codec<T>): Promise<ReplayResult> {
    return replayDeadLetters(this.#cluster, this.#source.queue, options, {
      decode: (record) => decodeJob(codec!, record),
      payloadOf: (job) => job,
      contextOf: (record) => ({
        partition: record.partition,
        offset: record.offset,
        timestampMs: record.timestampMs,
        id: headerOf(record, ID_HEADER) ?? null,
        key: record.key?.toString() ?? null,
        headers: headersOf(record),
      }),
    })
  }

  async discard(options: DeadLetterOptions & KeyFilter & Limit): Promise<number> {
    checkOptionNames('discard()', options, { ...OF_LETTERS, limit: true })
    const limit = options.limit === undefined ? undefined : between('limit', options.limit, 1)
    return (await (await this.#letters(options))?.discard(limit)) ?? 0
  }

  #letters(options: DeadLetterOptions & KeyFilter): Promise<DeadLetters | undefined> {
    return DeadLetters.of(this.#cluster, this.#source.queue, options)
  }
}
