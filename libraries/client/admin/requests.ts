/**
 * What an admin operation needs from a cluster. A remote client implements it here, and a node
 * implements it for the HTTP API, so that each operation is written once.
 */
import { inTime } from '../../../base/clock.ts'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import {
  REQUEST_TIMED_OUT,
  UNKNOWN_SERVER_ERROR,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { Infer, Struct, Written } from '../../../base/wire/schema.ts'
import type { Cluster } from '../cluster.ts'
import type { BrokerConnection } from '../connection.ts'
import { ofAttempt } from '../consume/attempt.ts'
import { CoordinatorLink, GROUP_KEY, TRANSACTION_KEY } from '../coordinator.ts'
import { ClientError, check, hasCode, KafkaError } from '../errors.ts'
import { isTransient, persist } from '../retry.ts'

export type Target =
  | 'any'
  | 'controller'
  | { readonly nodeId: number }
  | { readonly group: string }
  | { readonly transactionalId: string }

export interface Request<Q extends Struct, S extends Struct> {
  readonly to: Target
  readonly api: ApiSchema<Q, S>
  /** The body, or a function that returns it for the negotiated version. */
  readonly body: Written<Q> | ((version: number) => Written<Q>)
  readonly newestVersion?: number
  readonly isChange?: boolean
  /** How long a remote client waits for the connection and the response, if less than usual. */
  readonly timeoutMs?: number
}

export interface AdminRequests {
  /** The time that a broker or the controller may take for a change. */
  readonly timeoutMs: number
  /** Sends a request once. Throws ClientError 'unsupported' if the broker lacks the API. */
  send<Q extends Struct, S extends Struct>(request: Request<Q, S>): Promise<Infer<S>>
  /** Returns the current leader of each partition, or -1. Throws if the topic does not exist. */
  leaders(topic: string): Promise<number[]>
  /** Returns true if `retried` repeats an attempt that fails with this error. */
  isTemporary(error: unknown): boolean
  /** Repeats `attempt` after temporary errors, for as long as this kind of caller can wait. */
  retried<T>(attempt: () => Promise<T>, isChange?: boolean): Promise<T>
}

export interface Outcome {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Sends a request and reads its response, and repeats both after temporary errors. */
export function ask<Q extends Struct, S extends Struct, T>(
  requests: AdminRequests,
  request: Request<Q, S>,
  read: (response: Infer<S>) => T,
): Promise<T> {
  return requests.retried(async () => read(await requests.send(request)), request.isChange)
}

/**
 * Like `ask`, for a change that fails when it is made twice. If a retry is rejected, an earlier
 * attempt may have taken effect. `ifApplied` then looks at the cluster, and returns the result if
 * the change has been made. Otherwise it throws the rejection.
 */
export async function askOnce<Q extends Struct, S extends Struct, T>(
  requests: AdminRequests,
  request: Request<Q, S>,
  read: (response: Infer<S>) => T,
  ifApplied: (rejection: KafkaError) => Promise<T>,
): Promise<T> {
  let attempts = 0
  const counted: AdminRequests = {
    ...requests,
    send: (one) => {
      attempts++
      return requests.send(one)
    },
  }
  try {
    return await ask(counted, { ...request, isChange: true }, read)
  } catch (error) {
    if (attempts > 1 && error instanceof KafkaError) return ifApplied(error)
    throw error
  }
}

/** Returns the `ifApplied` of a deletion, which has succeeded if its object is missing. */
export function ifMissing(code: number): (rejection: KafkaError) => Promise<void> {
  return (rejection) => (rejection.code === code ? Promise.resolve() : Promise.reject(rejection))
}

/** Returns a successful outcome, and otherwise throws KafkaError about `what`. */
export function succeeded<T extends Outcome>(outcome: T | undefined, what: string): T {
  const { errorCode = UNKNOWN_SERVER_ERROR, errorMessage } = outcome ?? {}
  check(errorCode, errorMessage || what)
  return outcome!
}

/** Like `succeeded`, but a missing topic is an error that is not retried. */
export function found<T extends Outcome>(outcome: T | undefined, topic: string): T {
  if (outcome?.errorCode !== UNKNOWN_TOPIC_OR_PARTITION) return succeeded(outcome, `topic ${topic}`)
  throw new KafkaError(UNKNOWN_TOPIC_OR_PARTITION, `topic ${topic} does not exist`, true)
}

/** Makes operations fail at their first error, for a caller that polls or can do without them. */
export function once(requests: AdminRequests): AdminRequests {
  return { ...requests, retried: (attempt) => attempt() }
}

export function bodyOf<Q extends Struct, S extends Struct>(
  { body }: Request<Q, S>,
  version: number,
): Written<Q> {
  return typeof body === 'function' ? (body as (version: number) => Written<Q>)(version) : body
}

export function remoteRequests(cluster: Cluster): AdminRequests {
  const { timeoutMs } = cluster.options
  const connect = async (to: Target): Promise<BrokerConnection> => {
    if (to === 'any') return cluster.any()
    if (to === 'controller') return cluster.controller()
    if ('group' in to) return new CoordinatorLink(cluster, to.group, GROUP_KEY, '').connection()
    if ('transactionalId' in to) {
      return new CoordinatorLink(cluster, to.transactionalId, TRANSACTION_KEY, '').connection()
    }
    if (!cluster.knowsNode(to.nodeId)) await cluster.metadata([])
    return cluster.node(to.nodeId)
  }
  const send: AdminRequests['send'] = async (request) => {
    const { to, api, newestVersion = Infinity } = request
    const versionOn = (one: BrokerConnection) => Math.min(one.version(api as never), newestVersion)
    if (to === 'any' && newestVersion === Infinity && !request.isChange) {
      return cluster.askAny(api, (one) => bodyOf(request, versionOn(one)))
    }
    const connection = await connect(to)
    const version = versionOn(connection)
    return connection.request(api, bodyOf(request, version), timeoutMs, version)
  }
  return {
    timeoutMs,
    async send(request) {
      const response = send(request)
      if (request.timeoutMs === undefined) return response
      // Only the wait ends, because a request that times out closes a connection that others use.
      const message = `${request.api.name}: no response within ${request.timeoutMs} ms`
      const late = () => new ClientError('timeout', message)
      return inTime(cluster.clock, request.timeoutMs, response, late)
    },
    leaders: async (topic) => (await cluster.refresh(topic)).partitions.map((one) => one.leaderId),
    isTemporary: isTransient,
    retried(attempt) {
      let isStale = false
      const again = async () => {
        // The controller may have changed, and with it the node that forwards requests to it.
        if (isStale) await cluster.metadata([])
        return attempt().catch((error: unknown) => {
          const isSilent = error instanceof ClientError && error.code === 'timeout'
          if (isSilent || hasCode(error, [REQUEST_TIMED_OUT])) cluster.suspectController()
          throw error
        })
      }
      const call = persist(cluster, cluster.clock.monotonicMs() + timeoutMs, again, () => {
        isStale = true
      })
      return ofAttempt(cluster.clock, call)
    },
  }
}
