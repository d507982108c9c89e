/**
 * Sends requests to the active controller: directly if this node leads the quorum, otherwise by
 * forwarding them to the leader. A response is returned once this node's image contains the change.
 *
 * Requests are retried until their deadline if the controller moves, dies or is unreachable, even
 * if an earlier attempt may have succeeded. This is safe for all of them. Registrations, elections,
 * reassignments, config changes, feature updates, reports and reads are idempotent. AlterPartition
 * is checked against the partition epoch. At worst, a block of producer IDs is lost. For
 * CreateTopics, DeleteTopics, CreatePartitions and UnregisterBroker, repeats.ts corrects errors
 * that the first attempt caused.
 */
import { type Clock, delay } from '../../base/clock.ts'
import { type StorageCode, StorageError } from '../../base/errors.ts'
import { RpcError } from '../../base/rpc.ts'
import { NONE, NOT_CONTROLLER } from '../../base/wire/errors.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import { listPartitionReassignments } from '../../kafka/api/46-list-partition-reassignments.ts'
import { describeQuorum } from '../../kafka/api/55-describe-quorum.ts'
import type { Api } from '../../kafka/api/define.ts'
import type { Caller, ControllerPort } from '../../kafka/control.ts'
import { decodeResponse, encodeRequest } from '../../kafka/forward.ts'
import { levelOfRecords } from '../../kafka/metadata/image/features.ts'
import { type MetadataQuorum, NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { forwardRequest, forwardResponse, ProtocolError } from '../../proto/codecs.ts'
import type { ForwardRequest, ForwardResponse } from '../../proto/generated/messages.ts'
import { CLUSTER_FORWARD } from '../../proto/methods.ts'
import { helloOf, rejectionOf, type SelfIdentity } from './hello.ts'
import type { Peers } from './peers.ts'
import { amended } from './repeats.ts'

/** Bounds on the timeout in a client's request. */
const TIMEOUT_MS_MIN = 1000
const TIMEOUT_MS_MAX = 60_000
const ADMIN_TIMEOUT_MS = 30_000
/** Timeout for broker-to-controller requests, which the broker retries itself. */
const BROKER_TIMEOUT_MS = 5000
/** Timeout of one attempt, after which the request is sent to the current leader again. */
const RESPOND_WITHIN_MS = 5000
const RETRY_BACKOFF_MS = 20
/** How long a client's request waits on a node that is cut off, before it is sent elsewhere. */
const CUT_OFF_WAIT_MS = 2000

/** Read-only requests, which leave no change to propagate to other nodes. */
const READS: ReadonlySet<number> = new Set([listPartitionReassignments.key, describeQuorum.key])

export interface ControllerClientDeps {
  readonly clock: Clock
  readonly self: SelfIdentity
  readonly peers: Pick<Peers, 'peer' | 'isOpen'>
  readonly quorum: Pick<MetadataQuorum, 'image' | 'leaderId' | 'whenApplied'>
  /** The local controller, used while this node leads. */
  readonly controller: ControllerPort
  /** See `ControllerContact`. */
  isCutOff?(): boolean
  /** Resolves when the other nodes have applied the metadata up to `offset`, or on a timeout. */
  readonly whenPropagated?: (offset: number) => Promise<void>
}

/** The other node rejected the request or cannot handle it. A retry would not help. */
export class ForwardFailure extends Error {
  override readonly name = 'ForwardFailure'
}

interface Job {
  readonly name: string
  readonly deadlineMs: number
  /** The deadline while this node is cut off. */
  readonly cutOffDeadlineMs: number
  /** Whether an earlier attempt may have succeeded. */
  isRetry: boolean
  /** Encodes the request lazily, only if it is forwarded. */
  message(): Partial<ForwardRequest>
}

export class ControllerClient implements ControllerPort {
  readonly #deps: ControllerClientDeps
  #isClosed = false

  constructor(deps: ControllerClientDeps) {
    this.#deps = deps
  }

  /**
   * Rejects with NotLeaderError if no controller responds in time, StorageError if the metadata log
   * is full or has failed, Unavailable if the controller may not write the change or this node is
   * cut off from it, and ForwardFailure if it rejects the request.
   */
  async ask<Q extends Struct, S extends Struct>(
    api: Api<Q, S>,
    request: Infer<Q>,
    caller?: Caller,
  ): Promise<Written<S>> {
    const { clock, quorum, controller, whenPropagated } = this.#deps
    const before = quorum.image
    let message: Partial<ForwardRequest> | undefined
    const job: Job = {
      name: api.name,
      deadlineMs: clock.monotonicMs() + timeoutOf(api, request),
      cutOffDeadlineMs: clock.monotonicMs() + (caller === undefined ? Infinity : CUT_OFF_WAIT_MS),
      isRetry: false,
      message() {
        message ??= messageOf(api, request, caller, levelOfRecords(before))
        return message
      },
    }
    const response = await this.#send(job, api, () => controller.ask(api, request, caller))
    if (isBetweenNodes(api)) return response
    if (!READS.has(api.key)) await whenPropagated?.(quorum.image.offset)
    return job.isRetry ? amended(api, { before, after: quorum.image }, request, response) : response
  }

  /** Abandons requests in flight. */
  close(): void {
    this.#isClosed = true
  }

  async #send<Q extends Struct, S extends Struct>(
    job: Job,
    api: Api<Q, S>,
    local: () => Promise<Written<S>>,
  ): Promise<Written<S>> {
    const { clock, quorum, self, peers } = this.#deps
    let reason = 'the metadata quorum has no leader'
    for (;;) {
      if (this.#isClosed)
        throw new NotLeaderError(`${job.name} was abandoned because this node is shutting down`)
      const { leaderId } = quorum
      if (leaderId === self.nodeId) {
        try {
          return await local()
        } catch (error) {
          if (!(error instanceof NotLeaderError)) throw error
          job.isRetry = true
          reason = error.message
        }
      } else if (leaderId >= 0 && peers.isOpen(leaderId)) {
        const forwarded = await this.#forward(leaderId, job)
        if (typeof forwarded !== 'string') {
          const response = decodeResponse(api, forwarded.response) as Written<S>
          await this.#waitUntilApplied(forwarded.metadataOffset, job)
          return response
        }
        reason = forwarded
      }
      if (clock.monotonicMs() + RETRY_BACKOFF_MS >= job.deadlineMs) {
        throw new NotLeaderError(`No controller responded to ${job.name} in time: ${reason}`)
      }
      if (clock.monotonicMs() >= job.cutOffDeadlineMs && this.#deps.isCutOff?.() === true) {
        throw new Unavailable(NOT_CONTROLLER, `Node ${self.nodeId} cannot reach a controller`)
      }
      if (!this.#isClosed) await delay(clock, RETRY_BACKOFF_MS)
    }
  }

  /** Returns an error message if the request should be retried. */
  async #forward(leaderId: number, job: Job): Promise<ForwardResponse | string> {
    const { clock, self, peers } = this.#deps
    const request = forwardRequest.encode({ ...job.message(), hello: helloOf(self, leaderId) })
    const remainingMs = Math.max(1, job.deadlineMs - clock.monotonicMs())
    const timeoutMs = Math.min(remainingMs, RESPOND_WITHIN_MS)
    let response: ForwardResponse
    try {
      response = forwardResponse.decode(
        await peers.peer(leaderId).call(CLUSTER_FORWARD, request, timeoutMs),
      )
    } catch (error) {
      return retryReason(error, job)
    }
    const { hello: other, outcome, sentence } = response
    const rejection =
      other === null
        ? "the controller's response has no handshake"
        : rejectionOf(self, other, { nodeId: leaderId })?.message
    if (rejection !== undefined) throw new ForwardFailure(rejection)
    switch (outcome) {
      case 'ANSWERED':
        return response
      case 'NOT_CONTROLLER':
        return sentence
      case 'UNKNOWN':
        job.isRetry = true
        return sentence
      case 'FORBIDDEN':
        throw new ForwardFailure(sentence)
      case 'FAILED':
        throw failure(leaderId, response)
    }
  }

  async #waitUntilApplied(metadataOffset: number, job: Job): Promise<void> {
    const { clock, quorum } = this.#deps
    const remainingMs = job.deadlineMs - clock.monotonicMs()
    if (metadataOffset <= quorum.image.offset || remainingMs <= 0) return
    // The change is committed, whether or not this node applies it in time.
    await quorum.whenApplied(metadataOffset, remainingMs).catch(() => {})
  }
}

/** Whether the API is internal, which means that it has no handler for clients. */
const isBetweenNodes = (api: object) => !('handle' in api)

function timeoutOf<Q extends Struct, S extends Struct>(api: Api<Q, S>, request: Infer<Q>): number {
  if (isBetweenNodes(api)) return BROKER_TIMEOUT_MS
  const { timeoutMs = ADMIN_TIMEOUT_MS } = request as { readonly timeoutMs?: number }
  return Math.min(Math.max(timeoutMs, TIMEOUT_MS_MIN), TIMEOUT_MS_MAX)
}

function messageOf<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  request: Infer<Q>,
  caller: Caller | undefined,
  level: number,
): Partial<ForwardRequest> {
  return {
    request: encodeRequest(api, request as Written<Q>, level),
    ...(caller && {
      caller: {
        principal: caller.principal,
        clientId: caller.clientId ?? '',
        clientHost: caller.clientHost,
        apiVersion: caller.apiKey === api.key ? caller.apiVersion : 0,
      },
    }),
  }
}

function retryReason(error: unknown, job: Job): string {
  if (error instanceof ProtocolError) throw new ForwardFailure(error.message, { cause: error })
  if (!(error instanceof RpcError)) throw error
  if (error.code === 'denied' || error.code === 'unsupported' || error.code === 'too-large') {
    throw new ForwardFailure(error.message, { cause: error })
  }
  // If the connection was refused, the request was never sent.
  if (error.code !== 'refused') job.isRetry = true
  return error.message
}

const STORAGE_CODES: ReadonlySet<string> = new Set<StorageCode>([
  'EIO',
  'ENOSPC',
  'EROFS',
  'EACCES',
])

function failure(leaderId: number, response: ForwardResponse): Error {
  const { sentence, storageCode, errorCode } = response
  if (errorCode !== NONE) return new Unavailable(errorCode, sentence)
  if (storageCode === '') return new ForwardFailure(sentence)
  const code = STORAGE_CODES.has(storageCode) ? (storageCode as StorageCode) : 'UNKNOWN'
  const cause = new ForwardFailure(sentence)
  return new StorageError(
    code,
    `the metadata log of node ${leaderId}`,
    { text: 'write to' },
    { cause },
  )
}
