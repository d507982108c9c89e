/** The other nodes from which a replica reads ranges of its partition. */
import type { Donor } from '../../storage/log/repair/donors.ts'
import type { Replica, ReplicaDeps } from '../role.ts'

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
 * corruption starts its own repair, and may copy records from this replica. A leader on an older
 * release does not support the request. Its copy is treated as intact, because such a leader gives
 * up leadership when it finds corruption.
 */
export async function checkLeader(
  owner: Replica,
  deps: ReplicaDeps,
  fromOffset: number,
): Promise<'intact' | 'corrupt' | 'unknown'> {
  const { leaderId, topicId, index: partition } = owner
  if (leaderId < 0 || leaderId === deps.nodeId) return 'unknown'
  const request = { topicId, partition, toOffset: owner.log.logEndOffset, isVerifyOnly: true }
  for (let offset = fromOffset; offset < request.toOffset; ) {
    const { state, nextOffset } = await deps.readRange(leaderId, { ...request, fromOffset: offset })
    if (state === 'CORRUPT' || state === 'UNPROVEN') return 'corrupt'
    if (state === 'UNAVAILABLE' || owner.leaderId !== leaderId) return 'unknown'
    if (state === 'UNSUPPORTED' || state === 'ABSENT') break
    if (nextOffset <= offset) return 'unknown'
    offset = nextOffset
  }
  return 'intact'
}
