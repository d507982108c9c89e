/**
 * The calls between nodes that share groups need: operations on the share coordinator, and appends
 * to a dead-letter topic. The operations for one node that arise together travel in one call.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import { FORWARD_BYTES_MAX } from '../../base/size-limits.ts'
import { compile } from '../../base/wire/compile.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  LEADER_NOT_AVAILABLE,
  MESSAGE_TOO_LARGE,
  NETWORK_EXCEPTION,
  NONE,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
} from '../../base/wire/errors.ts'
import { WireError } from '../../base/wire/reader.ts'
import { array, bytes, type Infer, int16, int32, struct, uuid } from '../../base/wire/schema.ts'
import type { CoordinatorTopic } from '../../kafka/coordinator/coordinator.ts'
import {
  emptyResult,
  type ShareStateClient,
  type StateOperation,
  type StateResult,
  stateOperation,
  stateResult,
} from '../../kafka/coordinator/share/operations.ts'
import { keyText, SHARE_STATE_TOPIC } from '../../kafka/coordinator/share/records.ts'
import { ScheduledTask, Timers } from '../../kafka/coordinator/timers.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { ProtocolError, shareRequest, shareResponse } from '../../proto/codecs.ts'
import type { ShareRequest } from '../../proto/generated/messages.ts'
import { CLUSTER_SHARE } from '../../proto/methods.ts'
import { AppendOutcome } from '../../storage/log/partition-log.ts'
import { type CallRoute, callRoute } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'
import type { Partitions } from '../replicas/partitions.ts'

const callSchema = struct({
  operations: array(stateOperation),
  appends: array({ topicId: uuid(), partition: int32(), batch: bytes() }),
})
const replySchema = struct({ results: array(stateResult), appendErrors: array(int16()) })
const calls = compile(callSchema, { version: 0, isFlexible: true })
const replies = compile(replySchema, { version: 0, isFlexible: true })

type Call = Infer<typeof callSchema>
type Reply = Infer<typeof replySchema>
type Append = Call['appends'][number]

const RESPOND_WITHIN_MS = 10_000
const APPEND_WITHIN_MS = 5000
const RETRY_WITHIN_MS = 5000
const RETRY_FIRST_MS = 10
const RETRY_MAX_MS = 250
/** Keeps a call and its reply far below the size limit, even if every state is large. */
const OPERATIONS_PER_CALL_MAX = 64
const BATCHES_PER_CALL_MAX = 50_000

const RETRIABLE: ReadonlySet<number> = new Set([
  NOT_COORDINATOR,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
])

export interface ShareCallsDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  readonly logger: Logger
  readonly partitions: Pick<Partitions, 'topic' | 'topicById' | 'leader' | 'find'>
  readonly stateTopic: Pick<CoordinatorTopic, 'create'>
  peer(nodeId: number): RpcPeer
  /** Calls this node's share coordinator. */
  perform(operation: StateOperation): Promise<StateResult> | StateResult
}

interface Gathered {
  readonly operations: StateOperation[]
  readonly reply: Promise<Reply | undefined>
  batchCount: number
}

export class ShareCalls implements ShareStateClient {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: ShareCallsDeps
  readonly #timers: Timers
  /** The call that is about to be sent to each node. */
  readonly #gathered = new Map<number, Gathered>()
  #isClosed = false

  constructor(deps: ShareCallsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [shareRequest, shareResponse], (request) =>
      this.#answer(request),
    )
    this.#timers = new Timers(deps.clock)
  }

  close(): void {
    this.#isClosed = true
    this.#timers.close()
  }

  async perform(operation: StateOperation): Promise<StateResult> {
    const { clock } = this.#deps
    const untilMs = clock.monotonicMs() + RETRY_WITHIN_MS
    const backoff = new Backoff(RETRY_FIRST_MS, RETRY_MAX_MS)
    while (!this.#isClosed && clock.monotonicMs() < untilMs) {
      const result = await this.#attempt(operation)
      if (!RETRIABLE.has(result.errorCode)) return result
      if (this.#isClosed) break
      await new Promise<void>((resume) =>
        this.#timers.set(new ScheduledTask(resume), backoff.next()),
      )
    }
    return emptyResult(COORDINATOR_NOT_AVAILABLE)
  }

  /** Appends a batch on the partition's leader. Resolves with 0 once it is replicated. */
  async append(append: Append): Promise<number> {
    const { partitions, self } = this.#deps
    const topic = partitions.topicById(append.topicId)
    const leaderId = topic === undefined ? -1 : partitions.leader(topic, append.partition).leaderId
    if (leaderId < 0) return LEADER_NOT_AVAILABLE
    if (append.batch.length > FORWARD_BYTES_MAX) return MESSAGE_TOO_LARGE
    if (leaderId === self.nodeId) return this.#appendHere(append)
    const reply = await this.#call(leaderId, { operations: [], appends: [append] })
    return reply?.appendErrors[0] ?? NETWORK_EXCEPTION
  }

  async #answer({ call }: ShareRequest) {
    const { operations, appends } = decodeCall(call as Buffer)
    const results = await Promise.all(operations.map((operation) => this.#deps.perform(operation)))
    const appendErrors = await Promise.all(appends.map((append) => this.#appendHere(append)))
    return { reply: replies.encode({ results, appendErrors }) }
  }

  async #attempt(operation: StateOperation): Promise<StateResult> {
    const { partitions, self, stateTopic } = this.#deps
    const topic = partitions.topic(SHARE_STATE_TOPIC.name)
    if (topic === undefined) {
      await stateTopic.create().catch((error: unknown) => {
        if (!(error instanceof Unavailable)) throw error
      })
      return emptyResult(COORDINATOR_NOT_AVAILABLE)
    }
    const index = partitionOf(keyText(operation), topic.partitionCount)
    const { leaderId } = partitions.leader(topic, index)
    if (leaderId === self.nodeId) return this.#deps.perform(operation)
    if (leaderId < 0) return emptyResult(COORDINATOR_NOT_AVAILABLE)
    const gathered = this.#gather(leaderId)
    const at = gathered.operations.push(operation) - 1
    gathered.batchCount += operation.batches.length
    if (at + 1 === OPERATIONS_PER_CALL_MAX || gathered.batchCount > BATCHES_PER_CALL_MAX) {
      this.#gathered.delete(leaderId)
    }
    return (await gathered.reply)?.results[at] ?? emptyResult(COORDINATOR_NOT_AVAILABLE)
  }

  #gather(nodeId: number): Gathered {
    let gathered = this.#gathered.get(nodeId)
    if (gathered === undefined) {
      const operations: StateOperation[] = []
      const reply = Promise.resolve().then(() => {
        if (this.#gathered.get(nodeId) === gathered) this.#gathered.delete(nodeId)
        return this.#call(nodeId, { operations, appends: [] })
      })
      gathered = { operations, reply, batchCount: 0 }
      this.#gathered.set(nodeId, gathered)
    }
    return gathered
  }

  /** Returns undefined if the node does not respond. */
  async #call(nodeId: number, call: Call): Promise<Reply | undefined> {
    const { self, peer, logger } = this.#deps
    try {
      const request = shareRequest.encode({
        hello: helloOf(self, nodeId),
        call: calls.encode(call),
      })
      const response = await peer(nodeId).call(CLUSTER_SHARE, request, RESPOND_WITHIN_MS)
      return replies.decode(shareResponse.decode(response).reply as Buffer)
    } catch (error) {
      const isOfPeer = error instanceof ProtocolError || error instanceof WireError
      if (!(error instanceof RpcError) && !isOfPeer) throw error
      logger.debug('A node did not respond to a share group request', {
        event: 'share.call_failed',
        node: nodeId,
        error: error.message,
      })
      return undefined
    }
  }

  async #appendHere({ topicId, partition: index, batch }: Append): Promise<number> {
    const { partitions, clock } = this.#deps
    const partition = partitions.topicById(topicId)?.partitions[index]
    if (partition === undefined) return NOT_LEADER_OR_FOLLOWER
    const outcome = new AppendOutcome()
    const options = { acks: -1, allowsZstd: true, nowMs: clock.nowMs() } as const
    partition.writes.append(batch, 0, batch.length, options, outcome)
    if (outcome.error !== NONE) return outcome.error
    const deadlineMs = clock.monotonicMs() + APPEND_WITHIN_MS
    return new Promise((resolve) => {
      const waiter = { onAck: (_slot: number, error: number) => resolve(error) }
      partition.writes.awaitReplication(outcome.lastOffset, deadlineMs, waiter, 0)
    })
  }
}

function decodeCall(call: Buffer): Call {
  try {
    return calls.decode(call)
  } catch (error) {
    throw error instanceof WireError ? new RpcError('denied', error.message) : error
  }
}
