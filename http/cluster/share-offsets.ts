/** Reads the start offsets and the lag of share groups, which have no committed offsets. */

import type { GroupSnapshot } from '../../kafka/coordinator/group/group-reads.ts'
import { shareOffsetsAt } from '../../libraries/client/admin/offsets.ts'
import { HttpError } from '../server/errors.ts'
import { adminRequests } from './admin-requests.ts'
import { settled } from './retries.ts'
import type { UserCluster } from './user-cluster.ts'

export interface ShareOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly lag: number | null
}

/**
 * Must run on the groups' coordinator. A group is left out unless all of its offsets could be
 * read, so that its lag is unknown instead of too low.
 */
export async function shareOffsetsOf(
  cluster: UserCluster,
  snapshots: readonly GroupSnapshot[],
): Promise<Map<string, ShareOffset[]>> {
  const groups = snapshots
    .filter(({ kind }) => kind === 'share')
    .filter(({ groupId }) => cluster.permissions.allows('describe', 'group', groupId))
    .map(({ groupId }) => groupId)
  const found = new Map<string, ShareOffset[]>()
  if (groups.length === 0) return found
  const { nodeId } = cluster.node.settings
  const results = await settled(shareOffsetsAt(adminRequests(cluster), { nodeId }, groups))
  for (const [at, rows] of results instanceof HttpError ? [] : results.entries()) {
    if (rows instanceof Error) continue
    const offsets = rows.map(({ topic, partition, startOffset: offset, lag }) => {
      return { topic, partition, offset, lag: lag < 0 ? null : lag }
    })
    found.set(groups[at]!, offsets)
  }
  return found
}
