/** User-facing error messages for missing topics, denied access and unreachable brokers. */
import { UserError } from '../base/errors.ts'
import { type Cluster, KafkaError } from '../kafka/client/cluster.ts'
import { ClientError } from '../kafka/client/connection.ts'
import { isTransient } from '../kafka/client/retry.ts'
import { MESSAGE_TOO_LARGE, UNKNOWN_TOPIC_OR_PARTITION } from '../wire/errors.ts'
import type { Definition } from './step.ts'

export function isUnknownTopic(error: unknown): error is KafkaError {
  return error instanceof KafkaError && error.code === UNKNOWN_TOPIC_OR_PARTITION
}

export function missingTopic(topic: string, cluster: Cluster, why: string): UserError {
  const at = cluster.options.bootstrap.join(',')
  return new UserError(
    `there is no topic ${topic} at ${at}, ${why}. ` +
      `Make it, and start again: npx odradek topic create ${topic} --bootstrap ${at}`,
  )
}

/** Explains why a topic cannot be written to. */
export function unwritable(topic: string, error: unknown): unknown {
  if (isUnknownTopic(error)) {
    const text = `there is no topic ${topic} to send to, and the cluster makes none by itself`
    return new UserError(`${text}: npx odradek topic create ${topic}`, 1, { cause: error })
  }
  if (error instanceof KafkaError && error.code === MESSAGE_TOO_LARGE) {
    const text = `a record for ${topic} is larger than that topic takes`
    return new UserError(`${text}: send less at once, or raise its max.message.bytes`, 1, {
      cause: error,
    })
  }
  return error
}

export function outageSentence(cluster: Cluster, error: unknown): string {
  const reason = error instanceof Error ? error.message : String(error)
  const at = cluster.options.bootstrap.join(',')
  return `the brokers at ${at} do not answer (${reason}): trying on`
}

/** Adds an explanation for the user to an error, or returns it unchanged if there is none. */
export async function withSentence(
  error: unknown,
  cluster: Cluster,
  app: Definition,
): Promise<unknown> {
  const at = cluster.options.bootstrap.join(',')
  if (error instanceof ClientError && error.code === 'denied') {
    const text = `the brokers at ${at} refuse the login of ${cluster.options.login?.user}`
    return new UserError(`${text} (${error.message}): check its user, password and mechanism`)
  }
  if (error instanceof ClientError && !cluster.hasServed) return unreached(at, error)
  if (isUnknownTopic(error)) {
    for (const { reader, topic } of readersOf(app)) {
      try {
        await cluster.refresh(topic)
      } catch (missing) {
        if (isUnknownTopic(missing)) return missingTopic(topic, cluster, `which ${reader} reads`)
      }
    }
  }
  if (!isTransient(error)) return error
  const reason = error instanceof Error ? error.message : String(error)
  const text = `the brokers at ${at} have not answered for minutes (${reason})`
  return new UserError(`${text}: start again when they are back, nothing is lost`, 1, {
    cause: error,
  })
}

/** Explains a failure before any broker has responded, which suggests wrong `start` options. */
function unreached(at: string, error: ClientError): UserError {
  let reason: Error = error
  let isHungUp = false
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    reason = cause
    isHungUp ||= cause instanceof ClientError && ['closed', 'malformed'].includes(cause.code)
  }
  if (isHungUp) {
    return new UserError(
      `the brokers at ${at} hang up: where they ask for TLS or a login, ` +
        'start with { tls: true, login: { user, password } }',
    )
  }
  if (/certificate|TLS|SSL/.test(reason.message)) {
    return new UserError(
      `TLS to ${at} fails (${reason.message}): see that the brokers speak it under this name, ` +
        "and give their authority, as in { tls: { ca: readFileSync('ca.pem') } }",
    )
  }
  const text = `no broker answers at ${at}: start a cluster by \`npx odradek dev\`, `
  return new UserError(`${text}or say where yours is (brokers: 'HOST:PORT')`)
}

/** Lists the external input topics and the handler or application that reads each. */
function readersOf({ name, steps, parts }: Definition): { reader: string; topic: string }[] {
  const sources = parts.flatMap((part) => part.sources.map(({ source }) => source!))
  return [
    ...steps.map((step) => ({ reader: step.name, topic: step.from.name })),
    ...sources.flatMap(({ isOwn, topic }) => (isOwn ? [] : [{ reader: name, topic: topic.name }])),
  ]
}
