/** Validates the options of a queue, a worker and a job. All functions throw UserError. */
import { UserError } from '../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../base/option-names.ts'
import {
  DELAY_MS_MAX,
  ID_LENGTH_MAX,
  KEEP_HEADER,
  KEEP_MS_MAX,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { durationMs } from '../client/options/duration.ts'
import { LIBRARY_OPTIONS } from '../client/options/host.ts'
import { between, checkFlags, text, wholeMs } from '../client/options/values.ts'
import { checkTopicName } from '../client/topics/topic.ts'
import { TIMEOUT_HEADER } from './context.ts'
import type {
  AddOptions,
  ClientQueueOptions,
  Handler,
  QueueOptions,
  ResultOptions,
  ScheduleOptions,
  WorkOptions,
} from './job.ts'

export interface JobRecord {
  readonly key: Buffer | null
  readonly value: Uint8Array
  readonly headers: readonly { readonly key: string; readonly value: Buffer }[]
}

/** What the broker needs to know of a job with an ID or a delay. */
export interface Terms {
  readonly id: string | undefined
  readonly delayMs: number
  readonly runAtMs: number
}

interface Rate {
  readonly max: number
  readonly perMs: number
}

/** The options of a worker that concern its share group, with defaults applied. */
export interface GroupPlan {
  readonly topic: string
  readonly group: string
  readonly attempts: number
  readonly backoffMs: number
  readonly maxBackoffMs: number
  readonly deadLetter: string | undefined
  readonly rateLimit: Rate | undefined
  readonly keyRateLimit: Rate | undefined
  /** A limit of 1 is `ordering` instead. */
  readonly concurrencyPerKey: number | undefined
  readonly ordering: 'none' | 'key'
  readonly delayMs: number
  readonly lockMs: number | undefined
}

const GROUP_OPTIONS = [
  'attempts',
  'backoff',
  'maxBackoff',
  'deadLetter',
  'rateLimit',
  'ordering',
  'concurrencyPerKey',
  'delay',
] as const
export type GroupOption = (typeof GROUP_OPTIONS)[number] | 'rateLimit.perKey'

export interface Plan<T> extends GroupPlan {
  /** The options that were left out, which follow the queue's settings, the broker and the ACLs. */
  readonly isDefault: Readonly<Record<GroupOption, boolean>>
  readonly jitter: number
  readonly timeoutMs: number | undefined
  readonly concurrency: number
  readonly closeTimeoutMs: number
  readonly handler: Handler<T>
  readonly onCompleted: WorkOptions<T>['onCompleted']
}

/** A caller that waits must not miss the outcome because of a failover. */
const KEEP_MS_MIN = 10_000
const ATTEMPTS_MAX = 25
const CONCURRENCY_MAX = 10_000

const OWN_OPTIONS = { partitions: true, result: true, keepOutcomes: true } as const
const QUEUE_OPTIONS: OptionNames<QueueOptions & ResultOptions<unknown>> = {
  ...LIBRARY_OPTIONS,
  ...OWN_OPTIONS,
}
const CLIENT_QUEUE_OPTIONS: OptionNames<ClientQueueOptions & ResultOptions<unknown>> = {
  client: true,
  ...OWN_OPTIONS,
}
const ADD_OPTIONS: OptionNames<AddOptions> = {
  key: true,
  headers: true,
  id: true,
  delay: true,
  runAt: true,
  timeout: true,
}
const SCHEDULE_OPTIONS: OptionNames<ScheduleOptions> = {
  cron: true,
  timeZone: true,
  every: true,
  key: true,
  id: true,
  headers: true,
  timeout: true,
}
const WORK_OPTIONS: OptionNames<WorkOptions> = {
  concurrency: true,
  concurrencyPerKey: true,
  attempts: true,
  backoff: true,
  maxBackoff: true,
  jitter: true,
  timeout: true,
  rateLimit: true,
  deadLetter: true,
  group: true,
  ordering: true,
  delay: true,
  lockDuration: true,
  closeTimeout: true,
  onCompleted: true,
}

export function checkQueueOptions(options: QueueOptions | ClientQueueOptions): void {
  const { brokers, configFile, client } = (options ?? {}) as Partial<
    QueueOptions & ClientQueueOptions
  >
  if (brokers === undefined && configFile === undefined && client === undefined) {
    throw new UserError("queue() needs the option brokers, as in { brokers: 'localhost:9092' }")
  }
  if (client === undefined) checkOptionNames('queue()', options, QUEUE_OPTIONS)
  else checkOptionNames('queue() with a client', options, CLIENT_QUEUE_OPTIONS)
  if (options.partitions !== undefined) between('partitions', options.partitions, 1)
}

/** Returns how long a queue keeps outcomes, or 0 if it has no result codec. */
export function keptMsOf({ result, keepOutcomes }: Partial<ResultOptions<unknown>>): number {
  if (result === undefined && keepOutcomes === undefined) return 0
  if (typeof result?.encode !== 'function') {
    throw new UserError('a queue with outcomes needs a codec for results, as in { result: json() }')
  }
  const keepMs = Math.ceil(durationMs(keepOutcomes ?? '1h'))
  if (keepMs >= KEEP_MS_MIN && keepMs <= KEEP_MS_MAX) return keepMs
  throw new UserError(`keepOutcomes must be from 10 s to 7 days, not ${keepOutcomes}`)
}

/** Returns undefined for a job that any producer can add. */
export function termsOf(options: AddOptions, nowMs: number, keepMs = 0): Terms | undefined {
  checkObject('the options of add()', options, "{ key: 'a' }")
  checkOptionNames('add()', options, ADD_OPTIONS)
  const { id, delay, runAt } = options
  if (id === undefined && delay === undefined && runAt === undefined && keepMs === 0)
    return undefined
  if (delay !== undefined && runAt !== undefined) {
    throw new UserError('a job can have a delay or a runAt time, but not both')
  }
  const delayMs = Math.ceil(durationMs(delay ?? 0))
  const timeMs = typeof runAt === 'object' ? runAt?.getTime?.() : (runAt ?? 0)
  if (!Number.isFinite(timeMs)) {
    throw new UserError(`runAt must be a Date or a time in milliseconds, not ${String(runAt)}`)
  }
  if (Math.max(delayMs, timeMs - nowMs) > DELAY_MS_MAX) {
    throw new UserError(`a job can be delayed by at most 366 days, not ${String(delay ?? runAt)}`)
  }
  const runAtMs = Math.max(0, Math.ceil(timeMs))
  return { id: id === undefined ? undefined : idOf('the ID of a job', id), delayMs, runAtMs }
}

export function idOf(what: string, id: string): string {
  // UTF-8 would turn all unpaired surrogates into the same character.
  if (/\p{Surrogate}/u.test(text(what, id))) throw new UserError(`${what} is not valid Unicode`)
  if (id.length <= ID_LENGTH_MAX) return id
  throw new UserError(`${what} can have at most ${ID_LENGTH_MAX} characters, not ${id.length}`)
}

export function timingOf(options: ScheduleOptions) {
  checkObject('the options of schedule()', options, "{ cron: '0 8 * * 1' }")
  checkOptionNames('schedule()', options, SCHEDULE_OPTIONS)
  const { cron, timeZone, every } = options
  if ((cron === undefined) === (every === undefined)) {
    throw new UserError('a schedule needs either the option cron or the option every')
  }
  if (cron !== undefined) {
    return { cron: text('cron', cron), timeZone: text('timeZone', timeZone ?? 'UTC'), everyMs: 0 }
  }
  if (timeZone !== undefined) throw new UserError('timeZone applies only to cron, not to every')
  const everyMs = Math.ceil(durationMs(every!))
  if (everyMs < 100 || everyMs > DELAY_MS_MAX) {
    throw new UserError(`every must be from 100 ms to 366 days, not ${every}`)
  }
  return { cron: '', timeZone: '', everyMs }
}

export function recordOf(value: Uint8Array, options: AddOptions, keepMs = 0): JobRecord {
  const { key, headers = {}, timeout } = options
  checkObject('the headers of a job', headers, "{ name: 'value' }")
  if (key !== undefined && typeof key !== 'string') {
    throw new UserError(`the key of a job must be a string, not ${String(key)}`)
  }
  const own: Record<string, string> = {}
  if (timeout !== undefined) own[TIMEOUT_HEADER] = `${wholeMs('timeout', timeout, 1)}`
  if (keepMs > 0) own[KEEP_HEADER] = `${keepMs}`
  return {
    key: key === undefined ? null : Buffer.from(key),
    value,
    headers: Object.entries({ ...headers, ...own }).map(([name, text]) => {
      if (typeof text === 'string' || text instanceof Uint8Array) {
        return { key: name, value: Buffer.from(text) }
      }
      throw new UserError(`header ${name} must be a string or bytes, not ${String(text)}`)
    }),
  }
}

export function planOf<T>(topic: string, options: WorkOptions<T>, handler: Handler<T>): Plan<T> {
  if (typeof options !== 'object' || options === null || typeof handler !== 'function') {
    throw new UserError('work() needs options and a handler, as in work({}, (job) => ...)')
  }
  checkOptionNames('work()', options, WORK_OPTIONS)
  const { group = topic, lockDuration, onCompleted, jitter = 0, timeout } = options
  const deadLetter = options.deadLetter === false ? undefined : options.deadLetter
  checkTopicName(group)
  if (deadLetter !== undefined) checkTopicName(deadLetter)
  if (deadLetter === topic) throw new UserError(`queue ${topic} cannot be its own deadLetter topic`)
  const keyLimit = keyLimitOf(options)
  const rate = rateLimitOf(options.rateLimit)
  const isRateOfKey =
    rate !== undefined && (options.rateLimit as { perKey?: boolean }).perKey === true
  const given = { ...options, ordering: keyLimit.ordering }
  if (onCompleted !== undefined && typeof onCompleted !== 'function') {
    throw new UserError(`onCompleted must be a function, not ${String(onCompleted)}`)
  }
  if (typeof jitter !== 'number' || !(jitter >= 0 && jitter <= 1)) {
    throw new UserError(`jitter must be a number from 0 to 1, not ${String(jitter)}`)
  }
  const { backoff = '1s', maxBackoff } = options
  const backoffMs = wholeMs('backoff', backoff)
  const maxBackoffMs = wholeMs('maxBackoff', maxBackoff ?? '5m')
  if (maxBackoff !== undefined && maxBackoffMs < backoffMs) {
    throw new UserError(`maxBackoff must be at least the backoff of ${backoff}, not ${maxBackoff}`)
  }
  return {
    topic,
    group,
    deadLetter,
    ordering: keyLimit.ordering ?? 'none',
    concurrencyPerKey: keyLimit.concurrencyPerKey,
    handler,
    onCompleted,
    jitter,
    isDefault: Object.fromEntries([
      ...GROUP_OPTIONS.map((name) => [name, given[name] === undefined]),
      ['rateLimit.perKey', options.rateLimit === undefined],
    ]) as Plan<T>['isDefault'],
    rateLimit: isRateOfKey ? undefined : rate,
    keyRateLimit: isRateOfKey ? rate : undefined,
    timeoutMs: timeout === undefined ? undefined : wholeMs('timeout', timeout, 1),
    concurrency: between('concurrency', options.concurrency ?? 1, 1, CONCURRENCY_MAX),
    attempts: between('attempts', options.attempts ?? 5, 1, ATTEMPTS_MAX),
    backoffMs,
    maxBackoffMs: Math.max(backoffMs, maxBackoffMs),
    delayMs: wholeMs('delay', options.delay ?? 0),
    lockMs: lockDuration === undefined ? undefined : wholeMs('lockDuration', lockDuration),
    closeTimeoutMs: wholeMs('closeTimeout', options.closeTimeout ?? '30s'),
  }
}

/** `concurrencyPerKey` decides the ordering too, which is its case of 1. */
function keyLimitOf({
  ordering,
  concurrencyPerKey,
}: Pick<WorkOptions, 'ordering' | 'concurrencyPerKey'>) {
  if (ordering !== undefined && ordering !== 'none' && ordering !== 'key') {
    throw new UserError(`ordering must be 'none' or 'key', not '${ordering}'`)
  }
  if (concurrencyPerKey === undefined) return { ordering, concurrencyPerKey }
  const limit =
    concurrencyPerKey === false
      ? 0
      : between('concurrencyPerKey', concurrencyPerKey, 1, CONCURRENCY_MAX)
  const implied = limit === 1 ? ('key' as const) : ('none' as const)
  if (implied === (ordering ?? implied))
    return { ordering: implied, concurrencyPerKey: limit > 1 ? limit : undefined }
  throw new UserError(
    `ordering '${ordering}' contradicts concurrencyPerKey ${concurrencyPerKey}; pass only one`,
  )
}

function rateLimitOf(limit: WorkOptions['rateLimit']): Rate | undefined {
  if (limit === undefined || limit === false) return undefined
  checkObject('rateLimit', limit, "{ max: 100, per: '1s' }")
  checkOptionNames('rateLimit', limit, { max: true, per: true, perKey: true })
  checkFlags(limit, 'perKey')
  return {
    max: between('rateLimit.max', limit.max, 1),
    perMs: wholeMs('rateLimit.per', limit.per, 1),
  }
}

/** Also rejects arrays and maps, whose entries are not named properties. */
export function checkObject(what: string, value: unknown, example: string): void {
  if (typeof value === 'object' && value !== null && !(Symbol.iterator in value)) return
  throw new UserError(`${what} must be an object such as ${example}`)
}
