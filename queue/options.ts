/** Validates the options of a queue, a worker and a job. All functions throw UserError. */
import { UserError } from '../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../base/option-names.ts'
import { LIBRARY_OPTIONS } from '../client/options/host.ts'
import { between, wholeMs } from '../client/options/values.ts'
import type { ProducerRecord } from '../client/producer.ts'
import { checkTopicName } from '../client/topics/topic.ts'
import type { AddOptions, ClientQueueOptions, Handler, QueueOptions, WorkOptions } from './job.ts'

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

const QUEUE_OPTIONS: OptionNames<QueueOptions> = { ...LIBRARY_OPTIONS, partitions: true }
const CLIENT_QUEUE_OPTIONS: OptionNames<ClientQueueOptions> = { client: true, partitions: true }
const ADD_OPTIONS: OptionNames<AddOptions> = { key: true, headers: true }
const WORK_OPTIONS: OptionNames<WorkOptions> = {
  concurrency: true,
  attempts: true,
  backoff: true,
  maxBackoff: true,
  deadLetter: true,
  group: true,
  ordering: true,
  delay: true,
  lockDuration: true,
  closeTimeout: true,
  onCompleted: true,
}

export function checkQueueOptions(options: QueueOptions | ClientQueueOptions): void {
  const { brokers, client } = (options ?? {}) as Partial<QueueOptions & ClientQueueOptions>
  if (brokers === undefined && client === undefined) {
    throw new UserError("queue() needs the option brokers, as in { brokers: 'localhost:9092' }")
  }
  if (client === undefined) checkOptionNames('queue()', options, QUEUE_OPTIONS)
  else checkOptionNames('queue() with a client', options, CLIENT_QUEUE_OPTIONS)
  if (options.partitions !== undefined) between('partitions', options.partitions, 1)
}

export function recordOf(value: Uint8Array, options: AddOptions): ProducerRecord {
  checkObject('the options of add()', options, "{ key: 'a' }")
  checkOptionNames('add()', options, ADD_OPTIONS)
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
  checkOptionNames('work()', options, WORK_OPTIONS)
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
