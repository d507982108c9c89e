/** User-facing error messages for missing topics, denied access and unreachable brokers. */

import { messageOf, UserError } from '../../base/errors.ts'
import { commandOf } from '../../base/shell-command.ts'
import { MESSAGE_TOO_LARGE, UNKNOWN_TOPIC_OR_PARTITION } from '../../base/wire/errors.ts'
import type { Cluster } from '../client/cluster.ts'
import { KafkaError } from '../client/errors.ts'
import type { Truncation } from '../client/fetcher.ts'
import { explainConnection } from '../client/options/connection-errors.ts'
import { isTransient } from '../client/retry.ts'
import type { Reason } from './doubts.ts'
import type { Definition } from './graph/definition.ts'

export function isUnknownTopic(error: unknown): error is KafkaError {
  return error instanceof KafkaError && error.code === UNKNOWN_TOPIC_OR_PARTITION
}

export function missingTopic(topic: string, cluster: Cluster, why: string): UserError {
  const at = cluster.options.bootstrap.join(',')
  return new UserError(
    `topic ${topic}, ${why}, does not exist at ${at}. ` +
      `Create it and restart: ` +
      `${commandOf('npx odradek topic create', [topic], ['--bootstrap', at])}`,
    1,
    { code: 'missing' },
  )
}

/** Explains why a topic cannot be written to. */
export function unwritable(topic: string, error: unknown): unknown {
  if (isUnknownTopic(error)) {
    const text = `output topic ${topic} does not exist, and automatic topic creation is disabled`
    return new UserError(`${text}; run ${commandOf('npx odradek topic create', [topic])}`, 1, {
      code: 'missing',
      cause: error,
    })
  }
  if (error instanceof KafkaError && error.code === MESSAGE_TOO_LARGE) {
    const text = `a record for ${topic} exceeds the topic's size limit`
    return new UserError(`${text}; send smaller records, or raise max.message.bytes`, 1, {
      code: 'oversized',
      cause: error,
    })
  }
  return error
}

export function lostTopic(name: string, topic: string): Reason {
  const text =
    `the internal topic ${topic} was deleted or replaced, so the state of ${name} no longer ` +
    `matches its offsets. Restore all topics of ${name} from one backup`
  return { text, needsInput: true }
}

/** Explains an offset that its partition no longer has. A shift moves only committed offsets. */
export function outOfRange(name: string, reset: Truncation, isCommitted: boolean): Reason {
  const { topic, partition, fromOffset, toOffset } = reset
  const moveTo = (to: string) => {
    const flags = isCommitted ? ['--shift', 0] : ['--topic', `${topic}:${partition}`, '--to', to]
    return commandOf('npx odradek group reset', [name], flags)
  }
  const scope = isCommitted ? ', here and in every other partition that has lost some' : ''
  const text =
    toOffset > fromOffset
      ? `offsets ${fromOffset} to ${toOffset - 1} of ${topic}-${partition} were deleted before ` +
        `${name} read them. To continue without them${scope}, run: ${moveTo('beginning')}`
      : `${topic}-${partition} ends before offset ${fromOffset}, which ${name} has reached, ` +
        `so it has lost records. To continue without them${scope}, run: ${moveTo('end')}`
  return { text }
}

/** Adds an explanation for the user to an error, or returns it unchanged if there is none. */
export async function withExplanation(
  error: unknown,
  cluster: Cluster,
  app: Definition,
): Promise<unknown> {
  const at = cluster.options.bootstrap.join(',')
  const explained = explainConnection(error, cluster)
  if (explained !== undefined) return explained
  if (isUnknownTopic(error)) {
    const text = `a topic of ${app.name} was deleted or recreated (${error.message}); restart it`
    const missing = await missingInput(cluster, app)
    return missing ?? new UserError(text, 1, { code: 'missing', cause: error })
  }
  if (!isTransient(error)) return error
  const reason = messageOf(error)
  const text = `the brokers at ${at} have not responded for minutes (${reason})`
  return new UserError(`${text}; no data is lost, so restart when they are back`, 1, {
    code: 'unreachable',
    cause: error,
  })
}

/** Returns the error for an input topic that does not exist, if there is one. */
export async function missingInput(
  cluster: Cluster,
  app: Definition,
): Promise<UserError | undefined> {
  const readers = new Map(app.globals.map(({ changelog }) => [changelog, app.name]))
  for (const { isOwn, topic, handler = app.name } of app.flow.sources)
    if (!isOwn) readers.getOrInsert(topic.name, handler)
  for (const [topic, reader] of readers) {
    const isMissing = await cluster.refresh(topic).then(() => false, isUnknownTopic)
    if (isMissing) return missingTopic(topic, cluster, `which ${reader} reads`)
  }
  return undefined
}
