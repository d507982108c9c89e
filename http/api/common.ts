/** Shapes that several parts of the HTTP API share. */
import {
  between,
  bool,
  type Infer,
  int,
  list,
  named,
  oneOf,
  optional,
  type Schema,
  text,
} from './schema.ts'

/** Every request other than GET must have this header, with any value. */
export const REQUEST_HEADER = 'x-odradek-request'
/** Names the cluster in a 401 response, so that a client sends it no other cluster's password. */
export const CLUSTER_HEADER = 'x-odradek-cluster'

/** The body of every error response, and the data of the `failure` event that ends a stream. */
export const ApiError = named('ApiError', {
  error: text('The error message.'),
  code: text("Kafka's error name, such as TOPIC_AUTHORIZATION_FAILED, or one of this API."),
  column: optional(int('The position of a syntax error in a filter, starting at 1.')),
  retryAfterSeconds: optional(int('How long to wait after too many failed logins.')),
  tokenFile: optional(text('The file with the token that authorizes a drain.')),
})
export type ApiError = Infer<typeof ApiError>

export const topicName = text('The name of the topic.', 249)
export const groupId = text('The ID of the group.', 32_767)
export const partitionIndex = between(0, 2 ** 31 - 1)
export const nodeId = between(0, 2 ** 31 - 1, 'The ID of the node.')

export const unreachableNodes = list(
  int(),
  'The nodes that did not respond. Their part of the result is missing or null.',
)

/** The request fields of a list. */
export const PAGING = {
  search: optional(text('Lists only the names that contain this text, ignoring case.', 1024)),
  order: optional(oneOf(['asc', 'desc'])),
  skip: optional(between(0, 2 ** 31 - 1, 'The number of items to skip.')),
  limit: optional(between(1, 10_000, 'The maximum number of items. The default is 100.')),
}

export const total = int('The number of matching items on all pages.')

export const dryRun = optional(bool('Validates and previews the change without applying it.'))

/** The response fields of every change. */
export const CHANGE = {
  isApplied: bool('False for a dry run, and if there was nothing to change.'),
  summary: text('What the request changes, in one sentence.'),
  command: text('The equivalent `odradek` command, or an empty string if there is none.'),
  task: optional(text('Set if the change has only started. `cluster/task` reports its outcome.')),
}

/**
 * The field of a change whose effect depends on the state of the cluster. A dry run returns it, and
 * a request that sends it back does what the dry run showed, or fails with PLAN_OUTDATED. Long
 * plans are lists of text, because a request body may have only a limited number of objects.
 * The node keeps no plan, because a load balancer or a restart would lose it.
 */
export const planned = <T>(schema: Schema<T>) => ({ plan: optional(schema) })

export const PLAN_OUTDATED = 'PLAN_OUTDATED'

/** The file that commands name on a secured cluster, as `odradek cluster init` writes it. */
export const CLIENT_FILE = 'secrets/client.properties'

export const Task = named('Task', {
  state: oneOf(['running', 'done', 'failed', 'unknown'], '`unknown` means that it has ended.'),
  summary: text(),
})
export type Task = Infer<typeof Task>

export const Change = named('Change', CHANGE)
export type Change = Infer<typeof Change>

export const TopicPartition = named('TopicPartition', { topic: text(), partition: int() })
export type TopicPartition = Infer<typeof TopicPartition>

export const REBALANCE_TASK = 'rebalance'

/** Ends the message of `INVALID_FILTER`. The console names its own controls instead. */
export const TEXT_ADVICE = 'use text instead of filter'

export const Connection = named('Connection', {
  options: list(text()),
  registry: optional(text('The value of `--registry`, if the schema registry is external.')),
})
export type Connection = Infer<typeof Connection>
