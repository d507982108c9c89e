/** Turns the errors of the Kafka client into messages that say what to do. */
import { isError, UserError, type UserErrorCode } from '../../base/errors.ts'
import {
  GROUP_AUTHORIZATION_FAILED,
  GROUP_ID_NOT_FOUND,
  MESSAGE_TOO_LARGE,
  POLICY_VIOLATION,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import type { Cluster } from '../client/cluster.ts'
import { ClientError, KafkaError } from '../client/errors.ts'
import { explainConnection } from '../client/options/connection-errors.ts'

const NO_SHARE_GROUPS =
  'a worker needs share groups with lock renewal: Odradek, or Apache Kafka 4.2 or later, with ' +
  'the feature share.version enabled'

/** Returns a UserError whose `cause` is `error`, or `error` itself if there is no advice. */
export function explained(error: unknown, cluster: Cluster, topic: string, group = topic): unknown {
  const advice = adviceFor(error, topic, group)
  if (advice === undefined) return explainConnection(error, cluster) ?? error
  const [code, text] = advice
  return new UserError(`${text} (${messageOf(error)})`, 1, { code, cause: error })
}

function adviceFor(
  error: unknown,
  topic: string,
  group: string,
): [UserErrorCode, string] | undefined {
  if (error instanceof UserError) return undefined
  if (error instanceof ClientError && error.code === 'unsupported')
    return ['unsupported', NO_SHARE_GROUPS]
  if (!(error instanceof KafkaError)) return undefined
  switch (error.code) {
    case UNSUPPORTED_VERSION:
      return ['unsupported', NO_SHARE_GROUPS]
    case GROUP_ID_NOT_FOUND:
      return [
        'conflict',
        `group ${group} exists and is not a share group; choose another with { group: 'NAME' }`,
      ]
    case GROUP_AUTHORIZATION_FAILED:
      return ['unauthorized', `a worker needs the ACLs Read and DescribeConfigs on group ${group}`]
    case TOPIC_AUTHORIZATION_FAILED:
      return [
        'unauthorized',
        `adding jobs needs the ACL Write on topic ${topic}, and a worker needs Read`,
      ]
    case UNKNOWN_TOPIC_OR_PARTITION:
      return ['missing', `topic ${topic} has been deleted; the next add() creates it again`]
    case MESSAGE_TOO_LARGE:
      return ['oversized', `the job is too large for topic ${topic}; raise its max.message.bytes`]
    case POLICY_VIOLATION:
      return ['conflict', `the broker rejected a request for queue ${topic}`]
    default:
      return undefined
  }
}

/** Describes anything that was thrown, without throwing. */
export function messageOf(error: unknown): string {
  try {
    return isError(error) ? String(error.message || error.name) : String(error)
  } catch {
    return 'an error that cannot be converted to a string'
  }
}
