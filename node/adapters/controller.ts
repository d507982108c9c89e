/**
 * Forwards client requests to the controller. This node has applied a change by the time it
 * responds, and an unreachable controller is reported with a Kafka error code.
 */
import { StorageError } from '../../base/errors.ts'
import {
  INVALID_REQUEST,
  KAFKA_STORAGE_ERROR,
  REQUEST_TIMED_OUT,
  UNKNOWN_SERVER_ERROR,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { createPartitions } from '../../kafka/api/37-create-partitions.ts'
import type { Api } from '../../kafka/api/define.ts'
import type { Caller, ControllerPort } from '../../kafka/control.ts'
import { ForwardError } from '../../kafka/forward.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import type { Partitions } from '../replicas/partitions.ts'

/** Requests after which this node may have logs to create or delete. */
const TOPIC_CHANGES: ReadonlySet<number> = new Set([
  createTopics.key,
  deleteTopics.key,
  createPartitions.key,
])

export class NodeController implements ControllerPort {
  readonly #controller: ControllerPort
  readonly #partitions: Pick<Partitions, 'settled'>

  constructor(controller: ControllerPort, partitions: Pick<Partitions, 'settled'>) {
    this.#controller = controller
    this.#partitions = partitions
  }

  /** Rejects with Unavailable if the controller does not respond. */
  async ask<Q extends Struct, S extends Struct>(
    api: Api<Q, S>,
    request: Infer<Q>,
    caller?: Caller,
  ): Promise<Written<S>> {
    try {
      const response = await this.#controller.ask(api, request, caller)
      if (TOPIC_CHANGES.has(api.key)) await this.#partitions.settled()
      return response
    } catch (error) {
      const errorCode = errorCodeOf(error)
      if (errorCode === undefined) throw error
      const { message } = error as Error
      throw new Unavailable(errorCode, message, { cause: error })
    }
  }
}

/** Returns undefined for an unexpected error, which indicates a bug. */
function errorCodeOf(error: unknown): number | undefined {
  if (error instanceof NotLeaderError) return REQUEST_TIMED_OUT
  if (error instanceof StorageError) return KAFKA_STORAGE_ERROR
  if (error instanceof ForwardFailure) return UNKNOWN_SERVER_ERROR
  if (error instanceof ForwardError && error.code === 'too-large') return INVALID_REQUEST
  if (error instanceof ForwardError && error.code === 'unsupported') return UNSUPPORTED_VERSION
  return undefined
}
