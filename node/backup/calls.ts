/**
 * The calls between nodes for backups and the mirror. They are JSON, and travel through the relay
 * without a user, because the node that received the client's request has authorized it.
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { Random } from '../../base/random.ts'
import { NOT_CONTROLLER, REQUEST_TIMED_OUT, UNKNOWN_SERVER_ERROR } from '../../base/wire/errors.ts'
import type { BackupProgress } from '../../base/wire/messages/backup-results.ts'
import type { StartRequest } from '../../base/wire/messages/backups.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import { NotLeaderError, QuorumTimeoutError } from '../../kafka/metadata/quorum/quorum.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Coordinators } from '../coordination/coordinators.ts'
import type { Relay } from '../relay/relay.ts'
import type { Partitions } from '../replicas/partitions.ts'
import type { StoredClaim } from '../tier/claim-objects.ts'
import { isTaskError } from '../tier/led-partition.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import type { SavedOffset, SavedShare } from './catalog.ts'

export const BACKUP_SERVICE = 'backup'
const NO_USER = { principal: ANONYMOUS, host: '' }
export const CALL_TIMEOUT_MS = 10_000

export interface BackupDeps {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly member: ClusterMember
  readonly partitions: Partitions
  readonly coordinators: Coordinators
  readonly tier: NodeTier
  readonly ignoresCase: boolean
  readonly calls: NodeCalls<Methods>
}

export interface CopyRequest {
  readonly cutId: string
  readonly backupId: string
  /** The backup whose copies are extended, or null. */
  readonly previousId: string | null
  /** Whether the local records that a tier already has are uploaded again. */
  readonly isFull: boolean
}

export interface ClaimQuery extends StoredClaim {
  readonly namespace: string
  /** The cluster's newest backup, whose objects the node samples, or null if it is not known. */
  readonly backupId: string | null
}

export interface CopyStatus extends Omit<BackupProgress, 'obstacle'> {
  /** True once the node's report is in the store. */
  readonly isDone: boolean
}

export interface RestoredPositions {
  readonly topicId: string
  readonly offsets: readonly SavedOffset[]
  readonly shares: readonly SavedShare[]
}

export interface RestoreStatus {
  /** The bytes that the unfinished partitions have, of those that the node leads. */
  readonly doneBytes: number
  readonly obstacle: string | null
  /** Whether the obstacle concerns one object, rather than the store or a node. */
  readonly isDamaged: boolean
}

/** A handler reports a failure by rejecting with an error that `failureOf` knows. */
export interface Methods {
  // The controller handles these.
  describe(jobId: string): Promise<unknown>
  start(request: StartRequest): Promise<unknown>
  /** Returns whether the node's store has the renewal of the claim. */
  findClaim(query: ClaimQuery): Promise<boolean>
  /** Makes a partition's leader check an offset at which a verification has failed. */
  scrub(place: {
    topic: string
    index: number
    offset: number
    backupId: string | null
  }): Promise<void>
  // These are the steps of a backup; see cut.ts.
  holdCommits(request: { cutId: string; metadataOffset: number }): Promise<void>
  savePositions(cutId: string): Promise<void>
  /** Returns the `partitionKey` of each partition that the node covers. */
  saveEnds(cutId: string): Promise<string[]>
  copy(request: CopyRequest): Promise<CopyStatus>
  abandon(cutId: string): Promise<void>
  // These are the steps of a restore.
  restorePositions(request: RestoredPositions): Promise<void>
  restoreStatus(topicIds: readonly string[]): Promise<RestoreStatus>
}

export const partitionKey = (topicId: string, index: number): string => `${topicId}/${index}`

/** A failure that is reported to the user as it is, and that a client does not retry. */
export const failed = (message: string): Unavailable =>
  new Unavailable(UNKNOWN_SERVER_ERROR, message)

/** Converts an expected error. Throws any other error, which is a bug. */
export function failureOf(error: unknown): Unavailable {
  if (error instanceof Unavailable) return error
  if (error instanceof NotLeaderError) return new Unavailable(NOT_CONTROLLER, error.message)
  if (error instanceof QuorumTimeoutError || isTaskError(error)) return failed(error.message)
  throw error
}

type Handlers<T> = { [M in keyof T]: (argument: never) => Promise<unknown> }

export class NodeCalls<T extends Handlers<T>> {
  readonly #relay: Relay
  readonly #service: string

  constructor(relay: Relay, service: string) {
    this.#relay = relay
    this.#service = service
  }

  /** Rejects with Unavailable. */
  async call<M extends keyof T>(
    nodeId: number,
    method: M,
    argument: Parameters<T[M]>[0],
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<Awaited<ReturnType<T[M]>>> {
    const body = Buffer.from(JSON.stringify([method, argument]))
    const call = { nodeId, user: NO_USER, service: this.#service, body, timeoutMs }
    const response = await this.#relay.call(call)
    if (response === undefined) {
      const message = `Node ${nodeId} did not respond in time`
      throw new Unavailable(REQUEST_TIMED_OUT, message)
    }
    const { result, errorCode, message } = JSON.parse(response.toString())
    if (errorCode !== undefined) throw new Unavailable(errorCode, message)
    return result
  }
}

/** Handles the call of `NodeCalls`. `methods` may throw Unavailable. */
export async function serveCall<T extends Handlers<T>>(
  methods: () => T,
  body: Buffer,
): Promise<Buffer> {
  const [method, argument] = JSON.parse(body.toString()) as [keyof T & string, never]
  try {
    const handlers = methods()
    if (!Object.hasOwn(handlers, method)) throw failed(`This release does not support ${method}`)
    return Buffer.from(JSON.stringify({ result: await handlers[method](argument) }))
  } catch (error) {
    const { errorCode, message } = failureOf(error)
    return Buffer.from(JSON.stringify({ errorCode, message }))
  }
}
