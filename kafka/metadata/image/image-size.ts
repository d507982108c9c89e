/** Estimates the heap that a node needs for the metadata image and for the replicas in it. */
import type { ConfigOverrides, MetadataImage, TopicImage } from './image.ts'
import type { SharedMap } from './shared-map.ts'

/** Producers are counted separately. */
export const REPLICA_BYTES = 10_200
export const PARTITION_BYTES = 150
export const TOPIC_BYTES = 600
/** An ACL, a user, a quota, a token or a resource with settings, apart from its text. */
const ENTRY_BYTES = 600
const SETTING_BYTES = 100

function growthOf<V>(
  before: SharedMap<V>,
  after: SharedMap<V>,
  sizeOf: (value: V) => number,
): number {
  let bytes = 0
  for (const change of after.changesSince(before)) {
    if (change.before !== undefined) bytes -= 2 * change.key.length + sizeOf(change.before)
    if (change.after !== undefined) bytes += 2 * change.key.length + sizeOf(change.after)
  }
  return bytes
}

/** Returns how much more memory the topics of `after` need on a node. It may be negative. */
export function partitionGrowth(
  before: MetadataImage,
  after: MetadataImage,
  nodeId: number,
): number {
  return growthOf(before.topics, after.topics, ({ partitions }: TopicImage) => {
    const hosted = partitions.filter(({ replicas }) => replicas.includes(nodeId))
    return TOPIC_BYTES + partitions.length * PARTITION_BYTES + hosted.length * REPLICA_BYTES
  })
}

function settingsBytes(settings: ConfigOverrides): number {
  let bytes = ENTRY_BYTES
  for (const value of settings.values()) bytes += SETTING_BYTES + value.length
  return bytes
}

/** Like `partitionGrowth`, for everything else that clients can add to the image. */
export function metadataGrowth(before: MetadataImage, after: MetadataImage): number {
  const entryBytes = () => ENTRY_BYTES
  return (
    growthOf(before.configs, after.configs, settingsBytes) +
    growthOf(before.aclIds, after.aclIds, entryBytes) +
    growthOf(before.users, after.users, entryBytes) +
    growthOf(before.quotas, after.quotas, entryBytes) +
    growthOf(before.tokens, after.tokens, ({ renewers }) => ENTRY_BYTES + renewers.join().length)
  )
}
