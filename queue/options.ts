/** Validates the options of a queue, a worker and a job. All functions throw UserError. */
import { UserError } from '../base/errors.ts'
import type { ProducerRecord } from '../client/producer.ts'
import { durationMs } from '../streams/duration.ts'
import { checkTopicName } from '../streams/topic.ts'
import type { AddOptions, Handler, QueueOptions, WorkOptions } from './job.ts'

/** The options of a worker that concern its share group, with defaults applied. */
export interface GroupPlan {
  readonly topic: string
  readonly group: string
  readonly attempts: number
  readonly backoffMs: number
  readonly maxBackoffMs: number
  readonly deadLetter: string | undefined
  readonly ordering: 'none' | 'key'
  readonly delayMs: number
  readonly lockMs: number | undefined
}

export interface Plan<T> extends GroupPlan {
  readonly concurrency: number
  readonly closeTimeoutMs: number
  readonly handler: Handler<T>
  readonly onCompleted: WorkOptions<T>['onCompleted']
}

export const ATTEMPTS_MAX = 10
const CONCURRENCY_MAX = 10_000
/** The limit of both timers and group settings. */
const INT_MAX = 2 ** 31 - 1

const QUEUE_OPTIONS: readonly (keyof QueueOptions)[] = [
  'brokers',
  'tls',
  'sasl',
  'login',
  'connectTimeout',
  'partitions',
  'log',
]
const ADD_OPTIONS: readonly (keyof AddOptions)[] = ['key', 'headers']
const WORK_OPTIONS: readonly (keyof WorkOptions)[] = [
  'concurrency',
  'attempts',
  'backoff',
  'maxBackoff',
  'deadLetter',
  'group',
  'ordering',
  'delay',
  'lockDuration',
  'closeTimeout',
  'onCompleted',
]

export function checkQueueOptions(options: QueueOptions): void {
  if (options?.brokers === undefined) {
    throw new UserError("queue() needs the option brokers, as in { brokers: 'localhost:9092' }")
  }
  checkNames('queue()', options, QUEUE_OPTIONS)
  if (options.partitions !== undefined) between('partitions', options.partitions, 1, INT_MAX)
}

export function recordOf(value: Uint8Array, options: AddOptions): ProducerRecord {
  checkObject('the options of add()', options, "{ key: 'a' }")
  checkNames('add()', options, ADD_OPTIONS)
  const { key, headers = {} } = options
  checkObject('the headers of a job', headers, "{ name: 'value' }")
  if (key !== undefined && typeof key !== 'string') {
    throw new UserError(`the key of a job must be a string, not ${String(key)}`)
  }
  return {
    key: key === undefined ? null : Buffer.from(key),
    value,
    headers: Object.entries(headers).map(([name, text]) => {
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
  checkNames('work()', options, WORK_OPTIONS)
  const { group = topic, deadLetter, ordering = 'none', lockDuration, onCompleted } = options
  checkTopicName(group)
  if (deadLetter !== undefined) checkTopicName(deadLetter)
  if (deadLetter === topic) throw new UserError(`queue ${topic} cannot be its own deadLetter topic`)
  if (ordering !== 'none' && ordering !== 'key') {
    throw new UserError(`ordering must be 'none' or 'key', not '${ordering}'`)
  }
  if (onCompleted !== undefined && typeof onCompleted !== 'function') {
    throw new UserError(`onCompleted must be a function, not ${String(onCompleted)}`)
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
    ordering,
    handler,
    onCompleted,
    concurrency: between('concurrency', options.concurrency ?? 1, 1, CONCURRENCY_MAX),
    attempts: between('attempts', options.attempts ?? 5, 2, ATTEMPTS_MAX),
    backoffMs,
    maxBackoffMs: Math.max(backoffMs, maxBackoffMs),
    delayMs: wholeMs('delay', options.delay ?? 0),
    lockMs: lockDuration === undefined ? undefined : wholeMs('lockDuration', lockDuration),
    closeTimeoutMs: wholeMs('closeTimeout', options.closeTimeout ?? '30s'),
  }
}

/** Also rejects arrays and maps, whose entries are not named properties. */
function checkObject(what: string, value: unknown, example: string): void {
  if (typeof value === 'object' && value !== null && !(Symbol.iterator in value)) return
  throw new UserError(`${what} must be an object such as ${example}`)
}

function checkNames(what: string, options: object, known: readonly string[]): void {
  const unknown = Object.keys(options).find((name) => !known.includes(name))
  if (unknown === undefined) return
  throw new UserError(`${what} has no option ${unknown}; it takes ${known.join(', ')}`)
}

function between(name: string, value: number, min: number, max: number): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value
  throw new UserError(`${name} must be an integer from ${min} to ${max}, not ${value}`)
}

function wholeMs(name: string, duration: NonNullable<WorkOptions['backoff']>): number {
  const ms = Math.ceil(durationMs(duration))
  if (ms <= INT_MAX) return ms
  throw new UserError(`${name} must be at most 24 days, not ${duration}`)
}
