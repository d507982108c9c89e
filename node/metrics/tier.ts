/** Metrics for the object store, tiers and backups. */

import type { TierPointer } from '../../storage/tier/format.ts'
import type { Family } from './source.ts'
import { labelled, perTopic, type Source, secondsOf, single } from './source.ts'

function byOperation(name: string, help: string, field: 'requests' | 'errors'): Family {
  return labelled(name, 'counter', help, 'operation', ({ node }) =>
    Object.entries<number>(node.tier?.bucket.probe[field] ?? {}),
  )
}

/** Defines a gauge that adds up the tiered partitions of each topic that this node leads. */
function byTopic(
  name: string,
  help: string,
  read: (pointer: TierPointer, highWatermark: number) => number,
): Family {
  const led = ({ node, replicas }: Source) => (node.tier ? replicas.led : [])
  return perTopic(name, 'gauge', help, led, ({ topic, index, highWatermark }, { node }) => {
    const pointer = node.partitions.image.topics.get(topic)?.partitions[index]?.tier
    return pointer && read(pointer, highWatermark)
  })
}

export const TIER_FAMILIES: readonly Family[] = [
  byOperation('odradek_store_requests_total', 'Requests to the object store.', 'requests'),
  byOperation(
    'odradek_store_errors_total',
    'Requests to the object store that failed or returned corrupt bytes.',
    'errors',
  ),
  single(
    'odradek_store_written_bytes_total',
    'counter',
    'Bytes written to the object store.',
    ({ node }) => node.tier?.bucket.probe.writtenBytes,
  ),
  single(
    'odradek_store_read_bytes_total',
    'counter',
    'Bytes read from the object store.',
    ({ node }) => node.tier?.bucket.probe.readBytes,
  ),
  single(
    'odradek_store_outage_disk_seconds',
    'gauge',
    'While the object store is failing: how long the disks last at the current write rate.',
    // A node that has tiered topics but no store in its settings fills its disks too.
    ({ node }) => node.health.tier.diskSecondsLeft,
  ),
  single(
    'odradek_tier_cache_bytes',
    'gauge',
    'Memory in use for records that were read from the object store.',
    ({ node }) => node.tier?.cache.usedBytes,
  ),
  single(
    'odradek_backup_age_seconds',
    'gauge',
    "Age of the cluster's newest backup. Only the controller reports it, once there is a backup.",
    ({ node }) => node.tier && secondsOf(node.backups.ageMs),
  ),
  single(
    'odradek_backup_interval_seconds',
    'gauge',
    'The value of backup.interval.ms, from the controller, while backups are scheduled.',
    ({ node }) => secondsOf(node.backups.intervalMs),
  ),
  byTopic(
    'odradek_tier_size_bytes',
    'Size of the tiers of the partitions that this node leads.',
    ({ range }) => range.sizeBytes,
  ),
  byTopic(
    'odradek_tier_pending_records',
    'Committed offsets that are not in the tier yet, in the partitions that this node leads.',
    ({ range }, highWatermark) => Math.max(0, highWatermark - range.endOffset),
  ),
]
