/** Creates a queue's topics, and applies a worker's options as the settings of its share group. */

import { UserError } from '../../base/errors.ts'
import { commandOf } from '../../base/shell-command.ts'
import {
  CLUSTER_AUTHORIZATION_FAILED,
  GROUP_AUTHORIZATION_FAILED,
  INVALID_CONFIG,
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  POLICY_VIOLATION,
  TOPIC_AUTHORIZATION_FAILED,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { shareFetch } from '../../base/wire/messages/78-share-fetch.ts'
import { SHARE_TOPICS, topicOverridesOf } from '../../base/wire/queue/share-topics.ts'
import * as configs from '../client/admin/configs.ts'
import {
  brokerDefaultOf,
  DEAD_LETTER_TOPIC,
  DELIVERY_LIMIT,
  deadLetterNamesOf,
  declareQueue,
  featureLevelOf,
  knowsQueues,
  type QueueSettings,
  queueSettingsOf,
  sharingOf,
  startOffsetsOf,
  untilApplied,
  writeQueueSettings,
} from '../client/admin/queue-settings.ts'
import { declareTopic } from '../client/admin/queues.ts'
import { once, remoteRequests } from '../client/admin/requests.ts'
import {
  type Configs,
  type ConfigValue,
  createTopic,
  readConfigs,
  topicExists,
  writeConfigs,
} from '../client/admin/setup.ts'
import { topicSetting } from '../client/admin/topic-setting.ts'
import { readMetadata } from '../client/admin/topics.ts'
import type { Cluster } from '../client/cluster.ts'
import { contextOf, hasCode } from '../client/errors.ts'
import type { Log } from '../client/observe/log.ts'
import { INT_MAX } from '../client/options/values.ts'
import { messageOf } from './error-messages.ts'
import {
  BACKOFF,
  BACKOFF_MAX,
  DELAY,
  KEY_CONCURRENCY,
  KEY_RATE,
  KEY_RATE_INTERVAL,
  logDifferences,
  ORDERING,
  RATE,
  RATE_INTERVAL,
  withStored,
} from './kept-options.ts'
import type { GroupPlan, Plan } from './options.ts'

/** What the broker does itself. The worker makes up for the rest. */
export interface BrokerSupport {
  readonly hasBackoff: boolean
  /** True if the broker keeps a rejected job until it has written the dead letter. */
  readonly hasDeadLetters: boolean
  /** True if it writes a dead letter for a rejected job, or at least tries to. */
  readonly mayWriteDeadLetters: boolean
  /** True if a delivery count above `attempts` asks the worker to run the job alone. */
  readonly hasSpareDeliveries: boolean
  /** The duration of a lock, if any connection can extend it. */
  readonly extendableLockMs: number | undefined
}

/** A share group as a worker finds it. */
interface Found {
  readonly cluster: Cluster
  readonly current: QueueSettings
  /** The settings of the whole group, with their sources. */
  readonly ofGroup: ReadonlyMap<string, ConfigValue>
  /** Whether the group has other queues, whose settings must not change. */
  readonly isShared: boolean
  /** Whether the group's settings were made for another queue, and this one can have its own. */
  readonly isJoining: boolean
  readonly hasDeadLetters: boolean
  /** The error that kept the worker from adding the queue to `share.topics`. */
  readonly whyUndeclared: unknown
}

/** No default is given up to make an option possible. */
class AttemptsError extends UserError {}

const SPARE = 'share.spare.delivery.count'
const LOCK = 'share.record.lock.duration.ms'
/** A job uses one up whenever its worker dies while the job waits to run alone. */
const SPARE_DELIVERIES = 20
/** The highest delivery limit that brokers allow by default, and the limit if none is set. */
const LIMIT_MAX = 10
const LIMIT_DEFAULT = 5
/** The level of `share.version` below which a broker ignores `DEAD_LETTER_TOPIC`. */
const DEAD_LETTERS_LEVEL = 2
const TAKES_DEAD_LETTERS = 'errors.deadletterqueue.group.enable'
const MAX_BYTES = 'max.message.bytes'
const LETTER_HEADER_BYTES = 8192
const OR_DROP = 'to drop failed jobs instead, pass deadLetter: false'
const DENIED = [
  TOPIC_AUTHORIZATION_FAILED,
  GROUP_AUTHORIZATION_FAILED,
  CLUSTER_AUTHORIZATION_FAILED,
]
const INVALID = [
  INVALID_CONFIG,
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  POLICY_VIOLATION,
  UNSUPPORTED_VERSION,
]
/** The bit of the Write operation in a topic's authorized operations. */
const MAY_WRITE = 1 << 4

/** Creates a queue's topic unless it exists. -1 is the default partition count. */
export async function prepareQueue(cluster: Cluster, name: string, partitions: number) {
  // Compaction, if it is the broker's default, would delete jobs that have the same key.
  const configs = { 'cleanup.policy': 'delete' }
  const marks = (await knowsQueues(cluster)) && { 'queue.enable': 'true' }
  await prepareTopic(cluster, name, partitions, { ...configs, ...marks })
}

/** Creates a topic unless it exists, and waits until it is known. -1 is the default count. */
async function prepareTopic(
  cluster: Cluster,
  name: string,
  partitions: number,
  configs: Configs,
  aclAdvice = `this client may not access topic ${name}, so grant it the ACLs`,
): Promise<void> {
  try {
    await createTopic(cluster, name, partitions, configs)
  } catch (error) {
    if (!hasCode(error, DENIED)) throw error
    const flags = Object.entries(configs).flatMap(([key, value]) => ['--config', `${key}=${value}`])
    const run = `run: ${commandOf('npx odradek topic create', [name], flags)}`
    // Without the ACL Describe, a client cannot tell whether the topic exists.
    const isMissing = !(await topicExists(cluster, name).catch(() => true))
    const text = isMissing
      ? `topic ${name} does not exist, and this client may not create it; ` +
        `as an administrator, ${run}`
      : `${aclAdvice}; if the topic is missing, also ${run}`
    throw new UserError(text, 1, { code: 'unauthorized', cause: error })
  }
}

/**
 * Returns the plan with the defaults that this broker and its ACLs allow. Throws UserError if they
 * do not allow what the options ask for.
 */
export async function prepareGroup<T>(cluster: Cluster, asked: Plan<T>, log: Log) {
  // This throws on a broker without share groups, whose other errors would be confusing.
  ;(await cluster.any()).version(shareFetch as never)
  const found = await findGroup(cluster, asked)
  const attempts = found.current.has(DELIVERY_LIMIT) ? asked.attempts : await fit(cluster, asked)
  // The settings of the whole group are those of its first queue.
  const { topic, group } = asked
  const own = topicOverridesOf(found.current.get(SHARE_TOPICS), topic)
  const isForeign = (name: string) => found.isJoining && !own.has(name)
  const hasForeignLock = asked.lockMs === undefined && isForeign(LOCK)
  const lock = hasForeignLock && (await brokerDefaultOf(remoteRequests(cluster), group, LOCK))
  const kept = storedOf(found, asked, isForeign)
  const plan = withStored({ ...asked, attempts }, kept)
  const plans = (deadLetter: string | undefined) =>
    lock
      ? [
          { ...plan, deadLetter, lockMs: Number(lock) },
          { ...plan, deadLetter },
        ]
      : [{ ...plan, deadLetter }]
  const stored = found.current.get(DEAD_LETTER_TOPIC)
  const needsName = plan.isDefault.deadLetter && (!stored || isForeign(DEAD_LETTER_TOPIC))
  const names = needsName ? await defaultDeadLetters(cluster, topic) : []
  const deadLetters = plan.isDefault.deadLetter
    ? [...new Set([...names, stored || []].flat())]
    : [plan.deadLetter]
  // The ACLs may not allow a default, in which case the next one applies.
  const failures = new Map<string | undefined, unknown>()
  for (const candidate of deadLetters.flatMap(plans)) {
    const configured = await configure(found, candidate).catch((error: unknown) => {
      if (error instanceof AttemptsError) throw error
      if (!(error instanceof UserError || hasCode(error, INVALID))) throw error
      failures.set(candidate.deadLetter, error)
    })
    if (configured === undefined) continue
    await expectQueue(cluster, topic)
    expectKept(found, asked)
    logDifferences(asked, candidate, kept, log)
    return configured
  }
  // An obstacle that has nothing to do with the name would stop the worker under any name.
  const isGeneral = (name = '') => !messageOf(failures.get(name)).includes(name)
  const preferred = (plan.isDefault.deadLetter && stored) || deadLetters.find(isGeneral)
  const failure = failures.get(preferred ?? deadLetters[0]) as Error
  // The advice for a group that the worker may not configure also makes the topic a queue.
  if (!hasCode(failure.cause, [GROUP_AUTHORIZATION_FAILED])) await expectQueue(cluster, topic)
  throw failure
}

/** Returns the names to try in turn. The ACLs or the broker may allow only the prefixed one. */
async function defaultDeadLetters(cluster: Cluster, queue: string): Promise<string[]> {
  const { own, prefixed } = deadLetterNamesOf(queue)
  const requests = remoteRequests(cluster)
  // A request for a topic outside the worker's prefix would be denied, and appear in the audit log.
  const { topics } = await requests.retried(() => readMetadata(requests, null))
  return topics.some(({ name }) => name === prefixed) ? [prefixed] : [own, prefixed]
}

async function expectQueue(cluster: Cluster, topic: string): Promise<void> {
  await declareTopic(remoteRequests(cluster), topic).catch((cause: unknown) => {
    if (!hasCode(cause, [POLICY_VIOLATION, INVALID_TOPIC_EXCEPTION])) throw cause
    throw new UserError(`queue ${topic}: ${contextOf(cause)}`, 1, { code: 'conflict', cause })
  })
}

/** Throws UserError if retention could delete jobs that the group has not finished. */
function expectKept({ whyUndeclared }: Found, { topic, group }: GroupPlan): void {
  // A leader always looks up the progress of the group that has the queue's name.
  if (whyUndeclared === undefined || group === topic) return
  const text =
    `retention could delete the jobs of group ${group}, because the worker cannot add ${topic} ` +
    `to its setting ${SHARE_TOPICS} (${messageOf(whyUndeclared)}); grant the worker AlterConfigs ` +
    'on the group, or have an administrator add it'
  const code = hasCode(whyUndeclared, DENIED) ? 'unauthorized' : 'invalid'
  throw new UserError(text, 1, { code, cause: whyUndeclared })
}

/** Returns the settings that a worker or an administrator has given this queue. */
function storedOf(found: Found, { topic }: GroupPlan, isForeign: (name: string) => boolean) {
  const { current, ofGroup, hasDeadLetters } = found
  const own = topicOverridesOf(current.get(SHARE_TOPICS), topic)
  const isSet = (name: string) =>
    own.has(name) || (ofGroup.get(name)?.isOverride && !isForeign(name))
  // Where workers count the attempts, the limit is higher than their number.
  const isLimitExact = hasDeadLetters && current.has(SPARE)
  const isKept = (name: string) =>
    name === RATE_INTERVAL ||
    name === KEY_RATE_INTERVAL ||
    (isSet(name) && (name !== DELIVERY_LIMIT || isLimitExact))
  const isIgnored = (name: string) => name === DEAD_LETTER_TOPIC && !hasDeadLetters
  return new Map([...current].filter(([name]) => isKept(name) && !isIgnored(name)))
}

async function findGroup(cluster: Cluster, { topic, group }: GroupPlan): Promise<Found> {
  const requests = remoteRequests(cluster)
  const source = { queue: topic, group }
  let ofGroup = await configs.readConfigs(requests, { group })
  const current = queueSettingsOf(ofGroup, topic)
  const declare = async () => {
    // Of two queues that start together, at least the second one then sees the other.
    if (!current.has(SHARE_TOPICS) || !(await declareQueue(requests, source, current))) return
    for (const entry of await untilApplied(cluster, source, {})) current.set(...entry)
    ofGroup = await configs.readConfigs(requests, { group })
  }
  const [whyUndeclared, level = 0, started] = await Promise.all([
    declare().catch((error: unknown) => {
      if (!hasCode(error, [...DENIED, ...INVALID])) throw error
      if (hasCode(error, INVALID)) current.delete(SHARE_TOPICS)
      return error
    }),
    featureLevelOf(cluster, 'share.version'),
    startOffsetsOf(requests, group),
  ])
  // Kafka 4.4 has the setting too, but archives a job whose dead letter it cannot write.
  const isOdradek = current.has(BACKOFF)
  const hasDeadLetters = isOdradek && level >= DEAD_LETTERS_LEVEL
  const sharing = sharingOf(topic, current, started)
  const isJoining = sharing === 'joining' && current.has(SHARE_TOPICS)
  return {
    cluster,
    current,
    ofGroup,
    hasDeadLetters,
    isShared: sharing !== 'alone',
    isJoining,
    whyUndeclared,
  }
}

/** Returns the attempts on Kafka 4.2, where all groups have the broker's delivery limit. */
async function fit<T>(cluster: Cluster, { attempts, deadLetter, isDefault }: Plan<T>) {
  const name = `group.${DELIVERY_LIMIT}`
  const broker = (await cluster.metadata([])).brokers[0]!.nodeId
  const limit = await configs.readConfigs(remoteRequests(cluster), { broker }).then(
    (found) => Number(found.get(name)?.value ?? LIMIT_DEFAULT),
    (error) => (hasCode(error, DENIED) ? LIMIT_DEFAULT : Promise.reject(error)),
  )
  if (isDefault.attempts) return Math.min(attempts, limit - 1)
  // The broker drops a job whose last delivery is interrupted, so one more writes its dead letter.
  const most = isDefault.deadLetter || deadLetter !== undefined ? limit - 1 : limit
  if (attempts <= most) return attempts
  const text = `attempts can be at most ${most} with the broker's ${name} of ${limit}`
  throw new UserError(`${text}; use fewer, or raise that limit`, 1, { code: 'unsupported' })
}

async function configure<T>(found: Found, plan: Plan<T>) {
  const { cluster, current, hasDeadLetters } = found
  const support: BrokerSupport = {
    hasBackoff: current.has(BACKOFF),
    hasDeadLetters,
    mayWriteDeadLetters: hasDeadLetters || Boolean(current.get(DEAD_LETTER_TOPIC)),
    // Without the broker's dead letters, a delivery beyond `attempts` is for writing one.
    hasSpareDeliveries: current.has(SPARE) && (hasDeadLetters || plan.deadLetter === undefined),
    extendableLockMs: current.has(SHARE_TOPICS)
      ? (plan.lockMs ?? Number(current.get(LOCK)))
      : undefined,
  }
  const settings = await withLimit(found, plan, support, settingsOf(plan, support, current))
  if (plan.deadLetter !== undefined) {
    await prepareDeadLetters(cluster, plan, support).catch((error: unknown) => {
      if (!(error instanceof UserError || hasCode(error, INVALID))) throw error
      const code = error instanceof UserError ? error.code : 'invalid'
      throw new UserError(`${messageOf(error)}; ${OR_DROP}`, 1, { code, cause: error })
    })
  }
  await apply(found, plan, settings)
  return { plan, support }
}

/** Adds the highest useful delivery limit, and checks that the broker accepts the settings. */
async function withLimit<T>(
  found: Found,
  plan: Plan<T>,
  support: BrokerSupport,
  settings: Configs,
) {
  const { attempts, deadLetter } = plan
  if (!found.current.has(DELIVERY_LIMIT)) return settings
  // A broker without spare deliveries would silently archive a job whose last attempt is
  // interrupted. With a higher limit, a worker receives it once more and reports it.
  // Other workers may count more attempts, so the limit is not lowered.
  const current = Number(found.current.get(DELIVERY_LIMIT))
  const higher = [Math.max(LIMIT_MAX, attempts + 1, current), attempts + 1]
  const isExact = support.hasSpareDeliveries || (support.hasBackoff && deadLetter === undefined)
  const limits = isExact ? [attempts] : deadLetter === undefined ? [...higher, attempts] : higher
  let rejection: UserError | undefined
  for (const limit of limits) {
    const limited = { ...settings, [DELIVERY_LIMIT]: `${limit}` }
    try {
      await apply(found, plan, limited, true)
      return limited
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      rejection = error
    }
  }
  if (!hasCode(rejection!.cause, INVALID)) throw rejection
  // This throws if another setting is to blame.
  await apply(found, plan, settings, true)
  const spare = limits.at(-1)! > attempts ? ', which includes one for writing the dead letter' : ''
  throw new AttemptsError(
    `${attempts} attempts need a delivery limit of ${limits.at(-1)}${spare}; change attempts, or ` +
      `the broker's bounds for ${DELIVERY_LIMIT}; ${rejection!.message}`,
  )
}

function settingsOf<T>(plan: Plan<T>, support: BrokerSupport, current: QueueSettings): Configs {
  const { deadLetter, rateLimit, keyRateLimit } = plan
  const settings: Record<string, string> = {
    // Kafka's default would skip the jobs that were added before the first worker started.
    'share.auto.offset.reset': 'earliest',
    'share.isolation.level': 'read_committed',
  }
  if (current.has('share.renew.acknowledge.enable'))
    settings['share.renew.acknowledge.enable'] = 'true'
  if (plan.lockMs !== undefined) settings[LOCK] = `${plan.lockMs}`
  if (support.hasSpareDeliveries) settings[SPARE] = `${SPARE_DELIVERIES}`
  if (support.hasBackoff) {
    settings[BACKOFF] = `${plan.backoffMs}`
    settings[BACKOFF_MAX] = `${plan.maxBackoffMs}`
  }
  if (support.hasDeadLetters && (deadLetter !== undefined || !plan.isDefault.deadLetter)) {
    settings[DEAD_LETTER_TOPIC] = deadLetter ?? ''
    if (deadLetter !== undefined) settings['errors.deadletterqueue.copy.record.enable'] = 'true'
  }
  if (rateLimit !== undefined) settings[RATE_INTERVAL] = `${rateLimit.perMs}`
  if (keyRateLimit !== undefined) settings[KEY_RATE_INTERVAL] = `${keyRateLimit.perMs}`
  for (const [option, setting, value, unset] of [
    ['ordering', ORDERING, plan.ordering, 'none'],
    ['delay', DELAY, `${plan.delayMs}`, '0'],
    ['rateLimit', RATE, `${rateLimit?.max ?? 0}`, '0'],
    ['concurrencyPerKey', KEY_CONCURRENCY, `${plan.concurrencyPerKey ?? 0}`, '0'],
    ['rateLimit.perKey', KEY_RATE, `${keyRateLimit?.max ?? 0}`, '0'],
  ] as const) {
    if (current.has(setting)) settings[setting] = value
    else if (value !== unset) {
      throw new UserError(`the option ${option} needs Odradek; this broker has no ${setting}`, 1, {
        code: 'unsupported',
      })
    }
  }
  return settings
}

/** Writes the settings that differ, so that a prepared group needs no AlterConfigs ACL. */
async function apply(found: Found, plan: GroupPlan, settings: Configs, validateOnly = false) {
  const { cluster, current, isShared } = found
  const { topic: queue, group } = plan
  const changes = Object.entries(settings).filter(([name, value]) => current.get(name) !== value)
  const list = changes.map(([name, value]) => `${name}=${value}`).join(', ')
  if (isShared && !current.has(SHARE_TOPICS) && changes.some(([name]) => name === ORDERING)) {
    const text = `group ${group} also serves another queue, whose ordering would change`
    throw new UserError(`${text}; choose another group with { group: 'NAME' }`, 1, {
      code: 'conflict',
    })
  }
  try {
    const options = { current, isShared, validateOnly }
    const isWritten = await writeQueueSettings(
      remoteRequests(cluster),
      { queue, group },
      settings,
      options,
    )
    // A leader that still had the old settings at the first fetch would skip the existing jobs.
    if (isWritten && !validateOnly) await untilApplied(cluster, { queue, group }, settings)
  } catch (error) {
    if (!hasCode(error, [...DENIED, ...INVALID])) throw error
    // An administrator's group may lack spare deliveries.
    if (hasCode(error, DENIED) && changes.every(([name]) => name === SPARE)) return
    if (hasCode(error, DENIED) && !hasCode(error, [GROUP_AUTHORIZATION_FAILED])) {
      const text = `${lettersAclOf(plan)}; ${OR_DROP}`
      throw new UserError(text, 1, { code: 'unauthorized', cause: error })
    }
    const text = hasCode(error, DENIED)
      ? `the worker may not configure group ${group}; grant it AlterConfigs on the group, or set`
      : `the broker rejected the settings of group ${group} (${(error as Error).message}):`
    const isUndeclared = hasCode(error, DENIED) && current.get(SHARE_TOPICS) === ''
    const declaration = isUndeclared ? `, ${SHARE_TOPICS}=${queue}` : ''
    // Only a broker without `share.topics` may lack dead-letter topics.
    const isOfLetters =
      (hasCode(error, DENIED) || !current.has(SHARE_TOPICS)) &&
      plan.deadLetter !== undefined &&
      changes.some(([name]) => name === DEAD_LETTER_TOPIC)
    throw new UserError(`${text} ${list}${declaration}${isOfLetters ? `; ${OR_DROP}` : ''}`, 1, {
      code: hasCode(error, DENIED) ? 'unauthorized' : 'invalid',
      cause: error,
    })
  }
}

const lettersAclOf = ({ deadLetter }: GroupPlan): string =>
  `the worker needs the ACLs Write and DescribeConfigs on its dead-letter topic ${deadLetter}`

/** Returns the size limit that lets any job of a queue be a dead letter. */
async function roomFor(cluster: Cluster, queue: string): Promise<Configs> {
  const limit = await topicSetting(cluster, queue, MAX_BYTES)
  if (limit === undefined) return {}
  return { [MAX_BYTES]: `${Math.min(Number(limit) + LETTER_HEADER_BYTES, INT_MAX)}` }
}

/** Creates the dead-letter topic, and checks that the broker or the worker can write to it. */
export async function prepareDeadLetters(
  cluster: Cluster,
  plan: GroupPlan,
  { hasDeadLetters }: BrokerSupport,
): Promise<void> {
  const name = plan.deadLetter!
  const optIn = { [TAKES_DEAD_LETTERS]: 'true' }
  const resource = { topic: name }
  const ifDenied = (text: string) => (cause: unknown) => {
    throw hasCode(cause, DENIED) ? new UserError(text, 1, { code: 'unauthorized', cause }) : cause
  }
  const exists = await topicExists(cluster, name).catch(() => true)
  if (hasDeadLetters && !exists) {
    // A topic that the worker creates and cannot use would decide the name at its next start.
    await configs
      .readConfigs(once(remoteRequests(cluster)), resource)
      .catch((error: unknown) => hasCode(error, DENIED) && ifDenied(lettersAclOf(plan))(error))
  }
  const settings = {
    'cleanup.policy': 'delete',
    // Only a broker that writes dead letters keeps them until they are replayed or discarded.
    ...(hasDeadLetters ? optIn : { 'retention.ms': '-1', 'retention.bytes': '-1' }),
    ...(!exists && (await roomFor(cluster, plan.topic))),
  }
  await prepareTopic(cluster, name, -1, settings, lettersAclOf(plan))
  if (!hasDeadLetters) {
    const body = {
      topics: [{ name }],
      allowAutoTopicCreation: false,
      includeTopicAuthorizedOperations: true,
    }
    const [topic] = (await cluster.askAny(metadata, () => body)).topics
    if (topic?.errorCode !== 0 || (topic.topicAuthorizedOperations & MAY_WRITE) !== 0) return
    throw new UserError(`the worker needs the ACL Write on its dead-letter topic ${name}`, 1, {
      code: 'unauthorized',
    })
  }
  const found = await readConfigs(cluster, resource).catch(ifDenied(lettersAclOf(plan)))
  if (found.get('cleanup.policy')?.value?.includes('compact')) {
    const text = `compaction would delete failed jobs in ${name}; set its cleanup.policy=delete`
    throw new UserError(text, 1, { code: 'conflict' })
  }
  if (found.get(TAKES_DEAD_LETTERS)?.value === 'true') return
  const setting = `${TAKES_DEAD_LETTERS}=true`
  const text =
    `dead-letter topic ${name} does not have ${setting}, and the worker may not set it; as an ` +
    `administrator, run: ${commandOf('npx odradek topic alter', [name], ['--config', setting])}`
  await writeConfigs(cluster, resource, optIn).catch(ifDenied(text))
}
