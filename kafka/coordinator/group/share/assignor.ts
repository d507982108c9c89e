/**
 * Assigns the partitions of a topic to the members of a share group. Every member gets every
 * partition, so a slow or crashed member never strands one. In a very large group each partition
 * goes to only some of the members, which bounds the work of the partition leaders.
 */

/** Kafka's name for its only share group assignor, which tools display. */
export const ASSIGNOR_NAME = 'simple'

const ASSIGNMENTS_PER_TOPIC_MAX = 4096
const MEMBERS_PER_PARTITION_MIN = 3

/** Returns the partitions of the subscriber at position `index` in the order of member IDs. */
export function partitionsOf(index: number, memberCount: number, partitionCount: number): number[] {
  const perPartition = Math.max(
    MEMBERS_PER_PARTITION_MIN,
    Math.floor(ASSIGNMENTS_PER_TOPIC_MAX / partitionCount),
    Math.ceil(memberCount / partitionCount),
  )
  const partitions: number[] = []
  for (let partition = 0; partition < partitionCount; partition++) {
    const firstMember = (partition * perPartition) % memberCount
    if ((index - firstMember + memberCount) % memberCount < perPartition) partitions.push(partition)
  }
  return partitions
}
