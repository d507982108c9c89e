/** Reads the start offsets and the lag of share groups, which have no committed offsets. */
import type { GroupSnapshot } from '../../coordinator/group/group-reads.ts'
import { describeShareGroupOffsets } from '../../kafka/api/90-describe-share-group-offsets.ts'
import { NONE } from '../../wire/errors.ts'
import { HttpError } from '../server/errors.ts'
import { settled } from './offsets.ts'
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
    .map(({ groupId }) => ({ groupId, topics: null }))
  const found = new Map<string, ShareOffset[]>()
  if (groups.length === 0) return found
  const { nodeId } = cluster.node.settings
  const response = await settled(cluster.read(nodeId, describeShareGroupOffsets, 1, { groups }))
  for (const { groupId, topics } of response instanceof HttpError ? [] : response.groups) {
    if (topics.some(({ partitions }) => partitions.some((one) => one.errorCode !== NONE))) continue
    const offsets = topics.flatMap(({ topicName: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, startOffset: offset, lag }) => {
        return { topic, partition, offset, lag: lag < 0 ? null : lag }
      }),
    )
    found.set(groupId, offsets)
  }
  return found
}
