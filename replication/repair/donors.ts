/** The other nodes from which a replica reads ranges of its partition. */
import type { Donor } from '../../storage/log/repair/donors.ts'
import type { RangeCopy, RangeRequest } from '../../storage/log/repair/range-messages.ts'
import type { Replica, ReplicaDeps } from '../role.ts'

export type ReadRange = (range: RangeRequest) => Promise<RangeCopy>
export type Verdict = 'intact' | 'corrupt' | 'unknown'

/** Returns the donors on `nodeIds`, except for this node. */
export function donorsOf(owner: Replica, deps: ReplicaDeps, nodeIds: readonly number[]): Donor[] {
  const { topicId, index: partition, replicas, leaderId } = owner
  return nodeIds
    .filter((nodeId) => nodeId !== deps.nodeId)
    .map((nodeId) => ({
      nodeId,
      isReplica: replicas.includes(nodeId),
      isLeader: nodeId === leaderId,
      read: (fromOffset, toOffset) => {
        return deps.readRange(nodeId, {
          topicId,
          partition,
          fromOffset,
          toOffset,
          isVerifyOnly: false,
        })
      },
    }))
}

/**
 * Asks the leader to verify its copy of the log from `fromOffset` on. A leader that finds
 * corruption starts its own repair, and may copy records from this replica.
 */
export async function checkLeader(
  owner: Replica,
  deps: ReplicaDeps,
  fromOffset: number,
): Promise<Verdict> {
  const { leaderId, topicId, index: partition } = owner
  if (leaderId < 0 || leaderId === deps.nodeId) return 'unknown'
  const request = { topicId, partition, fromOffset, toOffset: owner.log.logEndOffset }
  const read: ReadRange = (range) => deps.readRange(leaderId, range)
  return verifyCopy(request, read, () => owner.leaderId === leaderId)
}

/** Has another node read the range from its device, for as long as `isWanted` returns true. */
export async function verifyCopy(
  range: Omit<RangeRequest, 'isVerifyOnly'>,
  read: ReadRange,
  isWanted: () => boolean,
): Promise<Verdict> {
  for (let { fromOffset } = range; fromOffset < range.toOffset;) {
    const { state, nextOffset } = await read({ ...range, fromOffset, isVerifyOnly: true })
    if (state === 'CORRUPT' || state === 'UNPROVEN') return 'corrupt'
    if (state === 'UNAVAILABLE' || state === 'UNSUPPORTED' || !isWanted()) return 'unknown'
    if (state === 'ABSENT') break
    if (nextOffset <= fromOffset) return 'unknown'
    fromOffset = nextOffset
  }
  return 'intact'
}
