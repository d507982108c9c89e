/**
 * Filters out Raft messages from the leader of another cluster. Voters that lost their disks and
 * were configured as a new cluster have no cluster ID until their first record commits, so the
 * connection handshake cannot reject them. A node that belongs to a cluster therefore ignores
 * leaders with a different cluster ID, and also leaders with none, unless its log lists that leader
 * and its directory ID.
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { Member, Membership, Message, MessageType } from '../../raft/messages.ts'
import { isListed } from '../../raft/quorum.ts'

const OF_LEADERS: ReadonlySet<MessageType> = new Set([
  'append',
  'heartbeat',
  'snapshot',
  'timeout-now',
])
const SAID_AGAIN_MS = 60_000

export interface ForeignLeadersDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** Returns undefined if this node has not joined a cluster yet. */
  readonly clusterId: () => string | undefined
  readonly membership: () => Membership
}

export class ForeignLeaders {
  readonly #deps: ForeignLeadersDeps
  #said = { nodeId: -1, clusterId: '', atMs: Number.NEGATIVE_INFINITY }

  constructor(deps: ForeignLeadersDeps) {
    this.#deps = deps
  }

  /** `clusterId` is the sender's cluster ID, or '' if it has none yet. */
  isForeign(message: Message, clusterId: string): boolean {
    if (!OF_LEADERS.has(message.type)) return false
    const own = this.#deps.clusterId()
    if (own === undefined || clusterId === own) return false
    const member: Member = { nodeId: message.from, directoryId: message.directoryId }
    if (clusterId === '' && isListed(this.#deps.membership(), member)) return false
    this.#say(message.from, clusterId, own)
    return true
  }

  #say(nodeId: number, clusterId: string, own: string): void {
    const { clock, logger } = this.#deps
    const { nodeId: lastId, clusterId: lastCluster, atMs } = this.#said
    const nowMs = clock.monotonicMs()
    const isKnown = nodeId === lastId && clusterId === lastCluster
    if (isKnown && nowMs - atMs < SAID_AGAIN_MS) return
    this.#said = { nodeId, clusterId, atMs: nowMs }
    const other = clusterId === '' ? 'one that has no id yet' : `cluster ${clusterId}`
    logger.error('There are two clusters: what the leader of the other one says is not taken.', {
      leader: nodeId,
      reason:
        `node ${nodeId} leads ${other}, and this node is of cluster ${own}: stop the nodes of ` +
        'the one that is not wanted, and correct controller.quorum.voters or their directories',
    })
  }
}
