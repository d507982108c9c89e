/** Computes the delta between two images when the second was loaded from a snapshot. */
import type { MetadataDelta } from './apply.ts'
import {
  type ConfigOverrides,
  type ConfigResource,
  type MetadataImage,
  type PartitionImage,
  parseConfigKey,
  type TopicImage,
} from './image.ts'

/** Returns the delta that replaying the records in between would have produced. */
export function deltaBetween(before: MetadataImage, after: MetadataImage): MetadataDelta {
  const createdTopics: TopicImage[] = []
  const removedTopics: TopicImage[] = []
  const changedPartitions = new Map<string, Set<number>>()
  for (const topic of after.topics.values()) {
    const old = before.topics.get(topic.name)
    if (old === undefined || old.id !== topic.id) createdTopics.push(topic)
    else {
      const changed = changedIn(old, topic)
      if (changed.size > 0) changedPartitions.set(topic.id, changed)
    }
  }
  for (const topic of before.topics.values()) {
    if (after.topics.get(topic.name)?.id !== topic.id) removedTopics.push(topic)
  }
  return {
    createdTopics,
    removedTopics,
    missingTopicIds: missing(removedTopics, after),
    changedPartitions,
    passedPartitions: new Map(), // a snapshot has no intermediate states
    changedBrokers: changedBrokers(before, after),
    changedConfigs: changedConfigs(before, after),
  }
}

function missing(removed: readonly TopicImage[], { deletedTopicIds }: MetadataImage): Set<string> {
  const deleted = new Set(removed.length > 0 ? deletedTopicIds : [])
  return new Set(removed.map(({ id }) => id).filter((id) => !deleted.has(id)))
}

function changedIn(before: TopicImage, after: TopicImage): Set<number> {
  const changed = new Set<number>()
  after.partitions.forEach((partition, index) => {
    const old = before.partitions[index]
    if (old === undefined || !isSamePartition(old, partition)) changed.add(index)
  })
  return changed
}

/** Every change to a partition's replicas or leader bumps one of its epochs. */
function isSamePartition(one: PartitionImage, other: PartitionImage): boolean {
  return (
    one.partitionEpoch === other.partitionEpoch &&
    one.leaderEpoch === other.leaderEpoch &&
    JSON.stringify([one.tier, one.restore]) === JSON.stringify([other.tier, other.restore])
  )
}

function changedBrokers(before: MetadataImage, after: MetadataImage): Set<number> {
  const changed = new Set<number>()
  for (const id of new Set([...before.brokers.keys(), ...after.brokers.keys()])) {
    const texts = [before, after].map(({ brokers }) => JSON.stringify(brokers.get(id)))
    if (texts[0] !== texts[1]) changed.add(id)
  }
  return changed
}

function changedConfigs(before: MetadataImage, after: MetadataImage): ConfigResource[] {
  const keys = new Set<string>()
  for (const [key, overrides] of before.configs.entries()) {
    if (!isSameMap(overrides, after.configs.get(key))) keys.add(key)
  }
  for (const [key] of after.configs.entries()) if (!before.configs.has(key)) keys.add(key)
  return [...keys].map(parseConfigKey)
}

function isSameMap(one: ConfigOverrides, other: ConfigOverrides | undefined): boolean {
  if (other === undefined || one.size !== other.size) return false
  for (const [key, value] of one) if (other.get(key) !== value) return false
  return true
}
