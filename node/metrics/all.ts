/**
 * The metric families of `/metrics`, collected on each scrape. Their names are a public interface:
 * users' dashboards, recording rules and alerts rely on them.
 */
import type { Metrics } from '../../base/metrics.ts'
import { GROUP_FAMILIES } from './groups.ts'
import { HEALTH_FAMILIES } from './health.ts'
import { LOG_FAMILIES } from './log.ts'
import { MIRROR_FAMILIES } from './mirror.ts'
import { NODE_FAMILIES } from './node.ts'
import { PARTITION_FAMILIES } from './partitions.ts'
import { RAFT_FAMILIES } from './raft.ts'
import { REGISTRY_FAMILIES } from './registry.ts'
import { REPLICATION_FAMILIES } from './replication.ts'
import { SERVER_FAMILIES } from './server.ts'
import { SHARE_GROUP_FAMILIES } from './share-groups.ts'
import type { Family, Source } from './source.ts'
import { TIER_FAMILIES } from './tier.ts'
import { TRANSACTION_FAMILIES } from './transactions.ts'

/** In output order. A new component adds its own list here. */
export const FAMILIES: readonly Family[] = [
  ...NODE_FAMILIES,
  ...HEALTH_FAMILIES,
  ...SERVER_FAMILIES,
  ...PARTITION_FAMILIES,
  ...REPLICATION_FAMILIES,
  ...RAFT_FAMILIES,
  ...LOG_FAMILIES,
  ...TIER_FAMILIES,
  ...MIRROR_FAMILIES,
  ...GROUP_FAMILIES,
  ...SHARE_GROUP_FAMILIES,
  ...TRANSACTION_FAMILIES,
  ...REGISTRY_FAMILIES,
]

/** Registers the families with a metrics registry. */
export function registerFamilies(
  metrics: Metrics,
  families: readonly Family[],
  source: Source,
): void {
  for (const { name, type, help, collect } of families) {
    metrics.register({ name, type, help, collect: (emit) => collect(source, emit) })
  }
}
