/**
 * The call with which nodes ask each other where a log ends and whether the node leads it. A node
 * that keeps a reassigned log asks the new leader; after a recovery, the controller asks all nodes.
 */

import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import { logEndsRequest, logEndsResponse, ProtocolError } from '../../proto/codecs.ts'
import type { LogEnd, LogEndQuery } from '../../proto/generated/messages.ts'
import { CLUSTER_ENDS } from '../../proto/methods.ts'
import type { Partition } from '../../replication/partition.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { type CallRoute, callRoute } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'

export type { LogEnd, LogEndQuery } from '../../proto/generated/messages.ts'

const RESPOND_WITHIN_MS = 2000
/** Maximum number of logs per call. */
const QUERIES_MAX = 5000
/** Asks for the log end offset, regardless of the epoch. */
export const NEWEST_EPOCH = -1

export interface LogEndsDeps {
  readonly self: SelfIdentity
  peer(nodeId: number): RpcPeer
  /** Looks up a log on this node. */
  localLogEnd(question: LogEndQuery): LogEnd
}

export class LogEnds {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: LogEndsDeps

  constructor(deps: LogEndsDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [logEndsRequest, logEndsResponse], ({ logs }) => ({
      logs: logs.map((question) => deps.localLogEnd(question)),
    }))
  }

  /** Returns results in request order; undefined if the node does not respond or lacks the call. */
  async ask(
    nodeId: number,
    questions: readonly LogEndQuery[],
  ): Promise<readonly LogEnd[] | undefined> {
    const { self, peer } = this.#deps
    if (nodeId === self.nodeId) return questions.map((question) => this.#deps.localLogEnd(question))
    const ends: LogEnd[] = []
    for (let at = 0; at < questions.length; at += QUERIES_MAX) {
      const logs = questions.slice(at, at + QUERIES_MAX)
      const request = logEndsRequest.encode({ hello: helloOf(self, nodeId), logs })
      try {
        const response = await peer(nodeId).call(CLUSTER_ENDS, request, RESPOND_WITHIN_MS)
        const results = logEndsResponse.decode(response).logs
        if (results.length !== logs.length) return undefined
        for (const end of results) ends.push(end)
      } catch (error) {
        if (error instanceof RpcError || error instanceof ProtocolError) return undefined
        throw error
      }
    }
    return ends
  }
}

export const NO_LOG: LogEnd = {
  state: 'NONE',
  epoch: -1,
  endOffset: 0,
  leaderEpoch: -1,
  highWatermark: 0,
  isCorrupt: false,
  isEligible: false,
  isEndUncertain: false,
  sizeBytes: 0,
}

/** Returns the log end of a hosted replica. */
export function endOfReplica(partition: Partition, epoch: number): LogEnd {
  const { log, leaderEpoch, highWatermark } = partition
  if (!partition.isLogReadable || partition.hasGivenUpEnd) return { ...NO_LOG, state: 'UNREADABLE' }
  const state = partition.isLeader ? 'LEADING' : 'STORED'
  if (epoch === NEWEST_EPOCH) {
    return { ...endOfLog(log), state, leaderEpoch, highWatermark, sizeBytes: log.sizeBytes() }
  }
  const isCorrupt = log.integrity.needsRepair
  return {
    ...NO_LOG,
    state,
    ...partition.reads.endOffsetForEpoch(epoch),
    leaderEpoch,
    highWatermark,
    isCorrupt,
  }
}

/** Returns the end of the log's intact prefix. */
export function endOfLog(log: PartitionLog): LogEnd {
  const endOffset = Math.min(
    log.integrity.holes[0]?.fromOffset ?? log.logEndOffset,
    log.logEndOffset,
  )
  const isEmpty = endOffset <= log.logStartOffset
  const epoch = isEmpty ? -1 : log.epochForOffset(endOffset - 1)
  return { ...NO_LOG, state: 'STORED', epoch, endOffset, isCorrupt: log.integrity.needsRepair }
}

/**
 * Whether a record that all of these logs lack was never committed. One eligible log proves that,
 * unless recovery has truncated it. Two truncated logs would both have to have lost the record.
 */
export function provesUncommitted(ends: readonly LogEnd[]): boolean {
  const eligible = ends.filter(({ isEligible }) => isEligible)
  return eligible.length > 1 || eligible.some(({ isEndUncertain }) => !isEndUncertain)
}
