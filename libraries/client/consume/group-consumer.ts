/** Assembles the consumer of `consume` and `consumeBatches`. */
import { messageOf, UserError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { createDeadLetterTopic } from '../admin/setup.ts'
import type { TopicName } from '../admin/types.ts'
import type { Cluster } from '../cluster.ts'
import { sendDeadLetter } from '../dead-letters.ts'
import { ClientError, hasCode, type ProcessingError } from '../errors.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import { joinerOf } from '../group/join.ts'
import type { KeepAlive, KeepAliveOptions } from '../keep-alive/keep-alive.ts'
import type { Host } from '../options/host.ts'
import { between, offsetSpecOf } from '../options/values.ts'
import type { Child } from '../parent.ts'
import type { Producer } from '../producer.ts'
import { persist } from '../retry.ts'
import type { Batch, Consumer } from '../types.ts'
import type { Attempt } from './attempt.ts'
import type { Claim } from './claim.ts'
import { Dispatcher, type DispatcherOptions } from './dispatcher.ts'
import { handling, handlingAll } from './handled-value.ts'
import { placesOf } from './listener.ts'
import { type ConsumeArguments, type ConsumePlan, planOf } from './plan.ts'
import { Subscription } from './subscription.ts'

export interface ConsumerDeps {
  readonly cluster: Cluster
  readonly host: Host
  readonly random: Random
  readonly rack: string | undefined
  /** Writes dead letters. */
  readonly producer: Producer
  /** Absent in simulations, where the event loop never blocks. */
  readonly keepAlive?: ((options: KeepAliveOptions) => KeepAlive) | undefined
  /** Absent in simulations, whose results must not depend on the machine. */
  readonly heapLimitBytes?: (() => number) | undefined
  readonly adopt: (child: Child) => () => void
}

/** What a transaction needs in order to commit `offset`, the one after a batch. */
export interface BatchOrigin {
  readonly subscription: Subscription
  readonly claim: Claim
  readonly attempt: Attempt
  readonly serial: number
  readonly offset: number
  readonly group: string
  readonly instanceId: string | null
}

const origins = new WeakMap<object, BatchOrigin>()

export function originOf(batch: Batch<unknown, unknown>): BatchOrigin | undefined {
  return origins.get(batch)
}

export async function startConsumer(
  deps: ConsumerDeps,
  given: ConsumeArguments,
): Promise<Consumer> {
  const plan = planOf(given)
  const { host, rack, random } = deps
  const { group, deadLetter } = plan
  const cluster = deps.cluster.sibling()
  const topics = [...plan.topics.keys()]
  const keeper = deps.keepAlive?.({
    name: group,
    sessionTimeoutMs: plan.sessionTimeoutMs,
    onFailure: (error) => {
      const text = `the consumer of group ${group} could not start its heartbeat thread`
      const fields = { event: 'client.heartbeat_thread_failed', error: String(error) }
      host.log(`${text} (${String(error)}); handlers must not block the event loop`, fields)
    },
  })
  const subscription = new Subscription(cluster, {
    topics,
    from: plan.from,
    isolation: plan.isolation,
    skipGaps: plan.skipGaps,
    gapRemedy:
      `stop the group and call admin.resetOffsets('${group}', { to: { shift: 0 } }), which moves ` +
      'only deleted offsets. A live feed can pass { skipGaps: true }',
    rack,
    group: {
      name: group,
      commitEveryMs: plan.commitEveryMs,
      join: joinerOf(cluster, random, { ...plan, topics, rack, keeper }),
      onLeft: () => keeper?.close(),
    },
    drainTimeoutMs: plan.closeTimeoutMs,
    outlastsOutages: true,
    callbacks: plan.callbacks,
    log: host.log,
  })
  const close = () => subscription.close()
  const leaveClient = deps.adopt({ drain: close, close, closeTimeoutMs: plan.closeTimeoutMs })
  const forgetSignals = host.onSignals(close)
  const forget = () => {
    leaveClient()
    forgetSignals()
  }
  subscription.done.then(forget, forget)
  if (deadLetter !== undefined)
    await expectWritable(deps.cluster, deadLetter).catch((error) => subscription.fail(error))
  await subscription.start()
  new Dispatcher(subscription, {
    ...plan,
    hadOutage: (sinceMs) => deps.cluster.failedMs >= sinceMs,
    waitingSinceMs: () => deps.cluster.waitingSinceMs,
    handle: handlerOf(plan, subscription),
    deadLetter:
      deadLetter === undefined ? undefined : (...failed) => writeDeadLetter(deps, plan, ...failed),
    observer: {
      clock: cluster.clock,
      clientId: cluster.options.clientId,
      group,
      tracer: host.tracer,
    },
    log: host.log,
  }).start()
  return controlsOf(subscription, topics)
}

/** Fails at the start, rather than at the first bad record, if the topic cannot be created. */
async function expectWritable(cluster: Cluster, topic: string): Promise<void> {
  const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
  try {
    await createDeadLetterTopic(cluster, topic)
    await persist(cluster, deadlineMs, () => cluster.topic(topic, { allowAutoTopicCreation: true }))
  } catch (cause) {
    throw new UserError(`cannot use the dead-letter topic ${topic} (${messageOf(cause)})`, 1, {
      code: hasCode(cause, [TOPIC_AUTHORIZATION_FAILED])
        ? 'unauthorized'
        : cause instanceof ClientError
          ? 'unreachable'
          : 'missing',
      cause,
    })
  }
}

function handlerOf(plan: ConsumePlan, subscription: Subscription): DispatcherOptions['handle'] {
  const { handler, group, instanceId = null } = plan
  if (plan.batchRecords === undefined)
    return (items, _, context) => {
      const { record } = items[0]!
      return handling(record?.value, () => handler(record, context))
    }
  return (items, claim, context) => {
    const records = items.map(({ record }) => record)
    const batch = { topic: claim.topic, partition: claim.partition, records }
    const offset = items.at(-1)!.offset + 1
    origins.set(batch, {
      subscription,
      claim,
      attempt: context,
      serial: claim.serial,
      offset,
      group,
      instanceId,
    })
    return handlingAll(records, () => handler(batch, context))
  }
}

async function writeDeadLetter(
  { cluster, producer, host }: ConsumerDeps,
  { group, deadLetter }: ConsumePlan,
  record: ConsumedRecord,
  error: ProcessingError,
  attempts: number,
): Promise<void> {
  const { topic, partition, offset } = record
  const failure = { record, position: record, group, operator: group, thrown: error.cause }
  // If the topic has been deleted, the broker would create it again with its default retention.
  await createDeadLetterTopic(cluster, deadLetter!)
  // A letter has the time of the failure, because retention would soon delete one with an old time.
  const isValueOmitted = !(await sendDeadLetter({ ...failure, deliveryCount: attempts }, (letter) =>
    producer.send(deadLetter!, [letter]),
  ))
  const caveat = isValueOmitted ? ' without its value and headers, to fit max.message.bytes' : ''
  host.log(`${error.message}; it was sent to ${deadLetter}${caveat}`, {
    event: 'client.dead_lettered',
    group,
    topic,
    partition,
    offset,
    deadLetterTopic: deadLetter,
    isValueOmitted,
  })
}

function controlsOf(subscription: Subscription, topics: readonly string[]): Consumer {
  const nameOf = (topic: TopicName) => {
    const name = typeof topic === 'object' ? topic?.name : topic
    if (topics.includes(name)) return name
    throw new UserError(`the consumer reads ${topics.join(', ')}, not ${name}`)
  }
  const setPaused = (isPaused: boolean) => (topic?: TopicName, partition?: number) => {
    if (partition !== undefined) between('partition', partition, 0)
    subscription.setPaused(isPaused, topic === undefined ? undefined : nameOf(topic), partition)
  }
  const close = () => subscription.close()
  return {
    // If the caller ignores this promise, a rejection ends the process and prints the error.
    done: subscription.done.then(),
    get assignment() {
      return subscription.isOwner() ? placesOf(subscription.claims) : []
    },
    health: () => subscription.health(),
    pause: setPaused(true),
    resume: setPaused(false),
    seek: async (topic, partition, to) =>
      subscription.seek({ topic: nameOf(topic), partition }, offsetSpecOf('the position', to)),
    close,
    [Symbol.asyncDispose]: close,
  }
}
