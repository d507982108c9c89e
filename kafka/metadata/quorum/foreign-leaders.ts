/**
 * Filters out Raft messages from the leader of another cluster. Voters that lost their disks and
 * were configured as a new cluster have no cluster ID until their first record commits, so the
 * connection handshake cannot reject them. A node that belongs to a cluster therefore ignores
 * leaders with a different cluster ID, and also leaders with none, unless its voter set includes
 * that leader with the same directory ID.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Member, Membership, Message, MessageType } from '../../../raft/messages.ts'
import { isListed } from '../../../raft/quorum.ts'

const LEADER_MESSAGES: ReadonlySet<MessageType> = new Set([
  'append',
  'heartbeat',
  'snapshot',
  'timeout-now',
])
const LOG_AGAIN_MS = 60_000

export interface ForeignLeadersDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** Returns undefined if this node has not joined a cluster yet. */
  readonly clusterId: () => string | undefined
  readonly membership: () => Membership
}

export class ForeignLeaders {
  readonly #deps: ForeignLeadersDeps
  #logged = { nodeId: -1, clusterId: '', atMs: Number.NEGATIVE_INFINITY }

  constructor(deps: ForeignLeadersDeps) {
    this.#deps = deps
  }

  /** `clusterId` is the sender's cluster ID, or '' if it has none yet. */
  isForeign(message: Message, clusterId: string): boolean {
    if (!LEADER_MESSAGES.has(message.type)) return false
    const own = this.#deps.clusterId()
    if (own === undefined || clusterId === own) return false
    const member: Member = { nodeId: message.from, directoryId: message.directoryId }
    if (clusterId === '' && isListed(this.#deps.membership(), member)) return false
    this.#log(message.from, clusterId, own)
    return true
  }

  #log(nodeId: number, clusterId: string, own: string): void {
    const { clock, logger } = this.#deps
    const { nodeId: lastId, clusterId: lastCluster, atMs } = this.#logged
    const nowMs = clock.monotonicMs()
    const isKnown = nodeId === lastId && clusterId === lastCluster
    if (isKnown && nowMs - atMs < LOG_AGAIN_MS) return
    this.#logged = { nodeId, clusterId, atMs: nowMs }
    const other = clusterId === '' ? 'a cluster that has no ID yet' : `cluster ${clusterId}`
    logger.error('Ignoring the quorum leader of another cluster', {
      event: 'raft.foreign_leader',
      leader: nodeId,
      reason:
        `node ${nodeId} leads ${other}, but this node belongs to cluster ${own}: stop the ` +
        'nodes of the unwanted cluster, and correct their controller.quorum.voters or directories',
    })
  }
}
