/** Metrics for the object store, tiers and backups. */

import type { MetricType } from '../../base/metrics.ts'
import type { TierPointer } from '../../storage/tier/format.ts'
import type { Node } from '../node.ts'
import type { Family } from './source.ts'
import { sumsByTopic } from './source.ts'

type ScrapedTier = NonNullable<Node['tier']>

/** Defines a family with one series, or none if `read` returns undefined. */
function ofStore(
  name: string,
  type: MetricType,
  help: string,
  read: (tier: ScrapedTier, node: Node) => number | undefined,
): Family {
  const collect: Family['collect'] = ({ node }, emit) => {
    const value = node.tier && read(node.tier, node)
    if (value !== undefined) emit({}, value)
  }
  return { name, type, help, collect }
}

function byOperation(name: string, help: string, field: 'requests' | 'errors'): Family {
  const collect: Family['collect'] = ({ node }, emit) => {
    const counts = node.tier?.bucket.probe[field] ?? {}
    for (const [operation, count] of Object.entries<number>(counts)) emit({ operation }, count)
  }
  return { name, type: 'counter', help, collect }
}

/** Defines a gauge that adds up the tiered partitions of each topic that this node leads. */
function byTopic(
  name: string,
  help: string,
  read: (pointer: TierPointer, highWatermark: number) => number,
): Family {
  const collect: Family['collect'] = (source, emit) => {
    if (source.node.tier === undefined) return
    const sums = sumsByTopic(source, ({ topic, index, highWatermark }) => {
      const pointer = source.node.partitions.image.topics.get(topic)?.partitions[index]?.tier
      return pointer && read(pointer, highWatermark)
    })
    for (const [topic, sum] of sums) emit({ topic }, sum)
  }
  return { name, type: 'gauge', help, collect }
}

const secondsOf = (ms: number | undefined) => (ms === undefined ? undefined : Math.floor(ms / 1000))

export const TIER_FAMILIES: readonly Family[] = [
  byOperation('odradek_store_requests_total', 'Requests to the object store.', 'requests'),
  byOperation(
    'odradek_store_errors_total',
    'Requests to the object store that failed or returned corrupt bytes.',
    'errors',
  ),
  ofStore(
    'odradek_store_written_bytes_total',
    'counter',
    'Bytes written to the object store.',
    ({ bucket }) => bucket.probe.writtenBytes,
  ),
  ofStore(
    'odradek_store_read_bytes_total',
    'counter',
    'Bytes read from the object store.',
    ({ bucket }) => bucket.probe.readBytes,
  ),
  {
    name: 'odradek_store_outage_disk_seconds',
    type: 'gauge',
    help: 'While the object store is failing: how long the disks last at the current write rate.',
    // A node that has tiered topics but no store in its settings fills its disks too.
    collect({ node }, emit) {
      const seconds = node.health.tier.diskSecondsLeft
      if (seconds !== undefined) emit({}, seconds)
    },
  },
  ofStore(
    'odradek_tier_cache_bytes',
    'gauge',
    'Memory in use for records that were read from the object store.',
    ({ cache }) => cache.usedBytes,
  ),
  ofStore(
    'odradek_backup_age_seconds',
    'gauge',
    "Age of the cluster's newest backup. Only the controller reports it, once there is a backup.",
    (_, { backups }) => secondsOf(backups?.ageMs),
  ),
  {
    name: 'odradek_backup_interval_seconds',
    type: 'gauge',
    help: 'The value of backup.interval.ms, from the controller, while backups are scheduled.',
    collect({ node }, emit) {
      const seconds = secondsOf(node.backups?.intervalMs)
      if (seconds !== undefined) emit({}, seconds)
    },
  },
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
