/** Sets of partitions, keyed by topic ID. They contain no topic without partitions. */

/** The read-only view that a set of partitions and a map with partition keys have in common. */
export type Partitions = ReadonlyMap<
  string,
  { readonly size: number; has(partition: number): boolean; keys(): IterableIterator<number> }
>

/** Maps each partition to the member epoch in which it was assigned (KIP-1251). */
export type PartitionEpochs = ReadonlyMap<string, ReadonlyMap<number, number>>

export interface TopicPartitions {
  readonly topicId: string
  readonly partitions: readonly number[]
}

export const NO_PARTITIONS: PartitionEpochs = new Map()

export class PartitionSet extends Map<string, Set<number>> {
  static of(topics: readonly TopicPartitions[]): PartitionSet {
    const set = new PartitionSet()
    for (const { topicId, partitions } of topics) {
      for (const partition of partitions) set.add(topicId, partition)
    }
    return set
  }

  add(topicId: string, partition: number): void {
    const partitions = this.get(topicId)
    if (partitions === undefined) this.set(topicId, new Set([partition]))
    else partitions.add(partition)
  }
}

export class PartitionNumbers extends Map<string, Map<number, number>> {
  put(topicId: string, partition: number, value: number): void {
    const partitions = this.get(topicId)
    if (partitions === undefined) this.set(topicId, new Map([[partition, value]]))
    else partitions.set(partition, value)
  }
}

export function contains(set: Partitions, topicId: string, partition: number): boolean {
  return set.get(topicId)?.has(partition) === true
}

/** Returns true if `test` is true for at least one partition. */
export function some(
  set: Partitions,
  test: (topicId: string, partition: number) => boolean,
): boolean {
  for (const [topicId, partitions] of set) {
    for (const partition of partitions.keys()) if (test(topicId, partition)) return true
  }
  return false
}

export function isSubset(part: Partitions, whole: Partitions): boolean {
  return !some(part, (topicId, partition) => !contains(whole, topicId, partition))
}

export function isSame(one: Partitions, other: Partitions): boolean {
  if (one === other) return true
  if (one.size !== other.size) return false
  for (const [topicId, { size }] of one) if (other.get(topicId)?.size !== size) return false
  return isSubset(one, other)
}

/** Gives every partition the same epoch. */
export function withEpoch(set: Partitions, epoch: number): PartitionEpochs {
  const epochs = new PartitionNumbers()
  for (const [topicId, partitions] of set) {
    for (const partition of partitions.keys()) epochs.put(topicId, partition, epoch)
  }
  return epochs
}

export function listOf(set: Partitions): TopicPartitions[] {
  return Array.from(set, ([topicId, partitions]) => ({
    topicId,
    partitions: [...partitions.keys()].sort((one, other) => one - other),
  }))
}
