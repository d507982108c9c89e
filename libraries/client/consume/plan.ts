/** Validates the arguments of `consume` and `consumeBatches`, and applies the defaults. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import {
  between,
  callback,
  isOffset,
  offsetSpecOf,
  oneOf,
  text,
  wholeMs,
} from '../options/values.ts'
import { checkTopicName, expectTopic, type Topic } from '../topics/topic.ts'
import type { ConsumeBatchesOptions, ConsumeOptions, HandlerContext, Isolation } from '../types.ts'

type AnyTopic = Topic<unknown, unknown>

export interface ConsumeArguments {
  readonly isBatched: boolean
  readonly topics: unknown
  readonly options: ConsumeBatchesOptions
  readonly handler: unknown
}

export type ConsumePlan = ReturnType<typeof planOf>

const CONSUME_OPTIONS: OptionNames<ConsumeOptions> = {
  group: true,
  from: true,
  concurrency: true,
  attempts: true,
  deadLetter: true,
  timeout: true,
  closeTimeout: true,
  commitEvery: true,
  isolation: true,
  skipGaps: true,
  protocol: true,
  sessionTimeout: true,
  instanceId: true,
  onAssigned: true,
  onRevoked: true,
}
const BATCH_OPTIONS: OptionNames<ConsumeBatchesOptions> = { ...CONSUME_OPTIONS, batch: true }

/** Throws UserError. */
export function planOf({ isBatched, topics: given, options, handler }: ConsumeArguments) {
  const what = isBatched ? 'consumeBatches()' : 'consume()'
  const topics = (Array.isArray(given) ? given : [given]) as AnyTopic[]
  for (const topic of topics.length === 0 ? [undefined] : topics) expectTopic(what, topic)
  checkOptionNames(what, options, isBatched ? BATCH_OPTIONS : CONSUME_OPTIONS)
  if (typeof handler !== 'function')
    throw new UserError(`${what} needs a handler as its third argument`)
  const { from = 'earliest', deadLetter, sessionTimeout, instanceId } = options
  if (isOffset(from))
    throw new UserError("from must be 'earliest', 'latest' or a Date; use seek() for an offset")
  if (deadLetter !== undefined) checkTopicName(text('deadLetter', deadLetter))
  if (topics.some(({ name }) => name === deadLetter))
    throw new UserError(`topic ${deadLetter} cannot be its own deadLetter topic`)
  // Under KIP-848, a static member that has crashed cannot return until its session has expired.
  const { protocol = (sessionTimeout ?? instanceId) === undefined ? undefined : 'classic' } =
    options
  if (protocol !== undefined) oneOf('protocol', protocol, ['consumer', 'classic'])
  if (protocol === 'consumer' && sessionTimeout !== undefined) {
    throw new UserError(
      'sessionTimeout needs the classic protocol; ' +
        "under KIP-848, set the group's consumer.session.timeout.ms",
    )
  }
  return {
    topics: new Map(topics.map((topic) => [topic.name, topic])),
    handler: handler as (recordOrBatch: unknown, context: HandlerContext) => unknown,
    group: text('group', options.group),
    from: offsetSpecOf('from', from),
    concurrency: between('concurrency', options.concurrency ?? 1, 1),
    attempts: between('attempts', options.attempts ?? 1, 1),
    batchRecords: isBatched ? between('batch', options.batch ?? 500, 1) : undefined,
    deadLetter,
    timeoutMs: wholeMs('timeout', options.timeout ?? '5m', 1),
    closeTimeoutMs: wholeMs('closeTimeout', options.closeTimeout ?? '30s'),
    commitEveryMs: wholeMs('commitEvery', options.commitEvery ?? '1s', 1),
    isolation: isolationOf(options.isolation),
    skipGaps: oneOf('skipGaps', options.skipGaps ?? false, [true, false]),
    protocol,
    sessionTimeoutMs: wholeMs('sessionTimeout', sessionTimeout ?? '45s', 1),
    instanceId: instanceId === undefined ? undefined : text('instanceId', instanceId),
    callbacks: {
      onAssigned: callback('onAssigned', options.onAssigned),
      onRevoked: callback('onRevoked', options.onRevoked),
    },
  }
}

export function isolationOf(isolation: Isolation = 'read_committed'): 'committed' | 'uncommitted' {
  oneOf('isolation', isolation, ['read_committed', 'read_uncommitted'])
  return isolation === 'read_committed' ? 'committed' : 'uncommitted'
}
