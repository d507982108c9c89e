/**
 * The families of `/metrics`: one list, read at each scrape. A name here is an interface:
 * dashboards, rules and alerts of other people rely on it.
 */
import type { Metrics } from '../../base/metrics.ts'
import { GroupLags } from '../group-lags.ts'
import { GROUP_FAMILIES } from './groups.ts'
import { HEALTH_FAMILIES } from './health.ts'
import { LOG_FAMILIES } from './log.ts'
import { NODE_FAMILIES } from './node.ts'
import { PARTITION_FAMILIES } from './partitions.ts'
import { RAFT_FAMILIES } from './raft.ts'
import { REPLICATION_FAMILIES } from './replication.ts'
import { SERVER_FAMILIES } from './server.ts'
import { type Family, type ScrapedNode, Source, type SourceParts } from './source.ts'
import { TRANSACTION_FAMILIES } from './transactions.ts'

/** In the order of the page. Families of a new part of the node join with a list of their own. */
export const FAMILIES: readonly Family[] = [
  ...NODE_FAMILIES,
  ...HEALTH_FAMILIES,
  ...SERVER_FAMILIES,
  ...PARTITION_FAMILIES,
  ...REPLICATION_FAMILIES,
  ...RAFT_FAMILIES,
  ...LOG_FAMILIES,
  ...GROUP_FAMILIES,
  ...TRANSACTION_FAMILIES,
]

/** What the lists of families read of this node. */
export function sourceOf(node: ScrapedNode, parts: SourceParts): Source {
  const lags = new GroupLags({
    clock: parts.clock,
    groups: () => node.groups.figures(),
    measure: (positions) => node.lags.measure(positions),
  })
  return new Source(node, { ...parts, lags })
}

/** Shows each family of a list on this page. */
export function registerFamilies(
  metrics: Metrics,
  families: readonly Family[],
  source: Source,
): void {
  for (const { name, type, help, collect } of families) {
    metrics.register({ name, type, help, collect: (emit) => collect(source, emit) })
  }
}
