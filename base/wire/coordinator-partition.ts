/** Assigns groups and transactional IDs to the partitions of their coordinators' topics. */
import { assert } from '../assert.ts'

/** Maps a key to its partition with Java's String.hashCode, as Kafka's clients and tools expect. */
export function partitionOf(key: string, partitionCount: number): number {
  assert(partitionCount > 0, 'the partition count must be positive')
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(31, hash) + key.charCodeAt(i)) | 0
  // As in Kafka, the minimum int32 maps to 0 because it has no positive counterpart.
  return (hash === -2147483648 ? 0 : Math.abs(hash)) % partitionCount
}
