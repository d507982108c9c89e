/** Finds group and transaction coordinators, and fetches committed offsets in any API version. */

import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { COORDINATOR_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import { offsetFetch } from '../../base/wire/messages/09-offset-fetch.ts'
import { findCoordinator } from '../../base/wire/messages/10-find-coordinator.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { Cluster } from './cluster.ts'
import type { BrokerConnection } from './connection.ts'
import { ClientError, check } from './errors.ts'

/** FindCoordinator key types. */
export const GROUP_KEY = 0
export const TRANSACTION_KEY = 1
/** From this version, FindCoordinator takes a list of keys. */
const MANY_KEYS_SINCE = 4
/** From this version, OffsetFetch takes a list of groups. From BY_ID, it uses topic IDs. */
const MANY_GROUPS_SINCE = 8
const BY_ID = 10

export interface Coordinator {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly nodeId: number
  readonly host: string
  readonly port: number
}

/** Sends FindCoordinator to any node except `exceptId`. */
export async function lookUpCoordinator(
  cluster: Cluster,
  key: string,
  exceptId?: number,
  keyType: number = GROUP_KEY,
): Promise<Coordinator> {
  const bodyFor = (connection: BrokerConnection) => {
    const isMany = connection.version(findCoordinator as never) >= MANY_KEYS_SINCE
    return { keyType, ...(isMany ? { coordinatorKeys: [key] } : { key }) }
  }
  try {
    const response = await cluster.askAny(findCoordinator, bodyFor, exceptId)
    return response.coordinators[0] ?? response
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== 'closed' || cluster.isClosed) throw error
    // A node without a controller disconnects instead of responding. Unlike one that requires
    // SASL, it still serves metadata.
    await cluster.metadata([], { timeoutMs: 0 })
    const errorCode = COORDINATOR_NOT_AVAILABLE
    return { errorCode, errorMessage: null, nodeId: -1, host: '', port: -1 }
  }
}

/** Delay before asking other nodes whether an unresponsive coordinator has been replaced. */
const FIRST_CHECK_MS = 500

/**
 * Tracks the current coordinator of one group or transactional ID. It uses a separate connection,
 * because a pending JoinGroup blocks the requests after it.
 */
export class CoordinatorLink {
  readonly #cluster: Cluster
  readonly #key: string
  readonly #keyType: number
  readonly #lane: string
  #connection: BrokerConnection | undefined

  /** Links with the same `lane` share one connection to each node. */
  constructor(
    cluster: Cluster,
    key: string,
    keyType: number = GROUP_KEY,
    lane: string = keyType === GROUP_KEY ? 'group' : 'transaction',
  ) {
    this.#cluster = cluster
    this.#key = key
    this.#keyType = keyType
    this.#lane = lane
  }

  /** Undefined if there is no open connection. */
  get openConnection(): BrokerConnection | undefined {
    return this.#connection?.isOpen === true ? this.#connection : undefined
  }

  /** Forgets the coordinator, so that the next request looks it up again. */
  forget(): void {
    this.#connection = undefined
  }

  /** Throws KafkaError (such as COORDINATOR_NOT_AVAILABLE) or ClientError. */
  async connection(): Promise<BrokerConnection> {
    const open = this.openConnection
    if (open !== undefined) return open
    const found = await lookUpCoordinator(this.#cluster, this.#key, undefined, this.#keyType)
    const what = this.#keyType === GROUP_KEY ? 'group' : 'transactional id'
    check(found.errorCode, `coordinator of ${what} ${this.#key}`)
    this.#cluster.learnNode(found)
    this.#nodeId = found.nodeId
    this.#connection = await this.#cluster.node(found.nodeId, this.#lane)
    return this.#connection
  }

  #nodeId = -1

  /** Sends a request without retrying. After a ClientError, the coordinator is looked up again. */
  async ask<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    bodyFor: (connection: BrokerConnection) => Written<Q>,
    options: { readonly timeoutMs: number; readonly newestVersion?: number },
  ): Promise<Infer<S>> {
    const connection = await this.connection()
    const nodeId = this.#nodeId
    const newest = connection.version(api as never)
    const version = Math.min(newest, options.newestVersion ?? newest)
    try {
      const asked = connection.request(api, bodyFor(connection), options.timeoutMs, version)
      return await this.#cluster.waitFor(connection, asked, {
        firstLookMs: FIRST_CHECK_MS,
        looks: 2,
        isElsewhere: async () => {
          const found = await lookUpCoordinator(this.#cluster, this.#key, nodeId, this.#keyType)
          return found.errorCode === 0 && found.nodeId !== nodeId
        },
      })
    } catch (error) {
      if (error instanceof ClientError) this.forget()
      throw error
    }
  }
}

export interface CommittedTopic {
  readonly name: string
  readonly partitions: readonly {
    readonly partitionIndex: number
    readonly committedOffset: number
    readonly committedLeaderEpoch: number
    /** The metadata string that was committed with the offset. */
    readonly metadata: string | null
    readonly errorCode: number
  }[]
}

/** Fetches committed offsets, or all if `topics` is null. Throws KafkaError on a group error. */
export async function fetchCommitted(
  connection: BrokerConnection,
  group: string,
  topics: readonly { name: string; partitionIndexes: readonly number[] }[] | null,
  options: { requireStable: boolean; timeoutMs: number },
): Promise<readonly CommittedTopic[]> {
  const { newestVersion, body } = committedRequest(group, topics, options.requireStable)
  const version = Math.min(connection.version(offsetFetch as never), newestVersion)
  const response = await connection.request(offsetFetch, body(version), options.timeoutMs, version)
  return committedTopicsOf(response, group)
}

/** Returns the OffsetFetch request for each version up to `newestVersion`. */
export function committedRequest(
  group: string,
  topics: readonly { name: string; partitionIndexes: readonly number[] }[] | null,
  requireStable: boolean,
) {
  const body = (version: number): Written<typeof offsetFetch.request> => {
    const asked =
      version >= MANY_GROUPS_SINCE
        ? { groups: [{ groupId: group, topics }] }
        : { groupId: group, topics }
    return version >= MANY_GROUPS_SINCE - 1 ? { ...asked, requireStable } : asked
  }
  return { newestVersion: BY_ID - 1, body }
}

export function committedTopicsOf(
  response: Infer<typeof offsetFetch.response>,
  group: string,
): readonly CommittedTopic[] {
  const { errorCode, topics } = response.groups[0] ?? response
  check(errorCode, `committed offsets of group ${group}`)
  return topics
}
