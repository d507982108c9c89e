/** Looks up a requested partition on this node, or returns the error code for the client. */
import { NONE, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_OR_PARTITION } from '../../base/wire/errors.ts'
import type { DataPort, PartitionPort } from '../broker.ts'

export type FoundPartition =
  | { readonly partition: PartitionPort; readonly error: typeof NONE }
  | { readonly partition: undefined; readonly error: number }

/** `currentLeaderEpoch` comes from the client, and is -1 if it sent none (KIP-320). */
export function findPartition(
  data: DataPort,
  topicName: string,
  index: number,
  currentLeaderEpoch: number,
): FoundPartition {
  const topic = data.topic(topicName)
  if (topic === undefined || index < 0 || index >= topic.partitionCount) {
    return { partition: undefined, error: UNKNOWN_TOPIC_OR_PARTITION }
  }
  const partition = topic.partitions[index]
  if (partition === undefined) return { partition: undefined, error: NOT_LEADER_OR_FOLLOWER }
  const error = partition.reads.checkReader(currentLeaderEpoch)
  return error === NONE ? { partition, error } : { partition: undefined, error }
}
