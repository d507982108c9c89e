/** The settings and dependencies of the group coordinator. */
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import type { SlicedTasks } from '../../../base/slices.ts'
import type { RequestContext } from '../../api/define.ts'
import type { CoordinatorProbe } from '../probe.ts'
import type { ClusterView } from './cluster-view.ts'
import type { Patterns } from './consumer/patterns.ts'
import type { RebalanceHistory } from './rebalance-history.ts'

/** The broker's settings for consumer groups. Group settings come from `ClusterView`. */
export interface ConsumerGroupOptions {
  /** group.coordinator.rebalance.protocols */
  readonly isEnabled: boolean
  /** group.consumer.assignors. There is at least one, and the first is the default. */
  readonly assignors: readonly string[]
  /** group.consumer.max.size */
  readonly sizeMax: number
  /** group.consumer.migration.policy */
  readonly canUpgrade: boolean
  readonly canDowngrade: boolean
  /** group.consumer.regex.refresh.interval.ms */
  readonly regexRefreshMs: number
}

export interface GroupOptions {
  /** group.min.session.timeout.ms, group.max.session.timeout.ms */
  readonly minSessionTimeoutMs: number
  readonly maxSessionTimeoutMs: number
  /** group.max.size */
  readonly sizeMax: number
  /** group.share.max.size */
  readonly shareSizeMax: number
  /** group.initial.rebalance.delay.ms */
  readonly initialRebalanceDelayMs: number
  /** A new member is removed if its first join has not completed within this time. */
  readonly newMemberTimeoutMs: number
  /** offset.metadata.max.bytes */
  readonly offsetMetadataMax: number
  /** offsets.retention.minutes, in milliseconds. Undefined if it is not set. */
  readonly offsetsRetentionMs: number | undefined
  /** offsets.retention.check.interval.ms */
  readonly offsetsRetentionCheckMs: number
  /** offsets.commit.timeout.ms */
  readonly commitTimeoutMs: number
  readonly consumer: ConsumerGroupOptions
}

export const DEFAULT_GROUP_OPTIONS: GroupOptions = {
  minSessionTimeoutMs: 6000,
  maxSessionTimeoutMs: 1_800_000,
  sizeMax: 2_147_483_647,
  shareSizeMax: 200,
  initialRebalanceDelayMs: 3000,
  newMemberTimeoutMs: 300_000,
  offsetMetadataMax: 4096,
  offsetsRetentionMs: undefined,
  offsetsRetentionCheckMs: 600_000,
  commitTimeoutMs: 5000,
  consumer: {
    isEnabled: true,
    assignors: ['uniform', 'range'],
    sizeMax: 2_147_483_647,
    canUpgrade: true,
    canDowngrade: true,
    regexRefreshMs: 600_000,
  },
}

export interface GroupDeps {
  readonly clock: Clock
  /** The time used to expire offsets. Commit timestamps come from `clock`. */
  expiryMs(): number
  readonly random: Random
  readonly logger: Logger
  readonly probe: CoordinatorProbe
  readonly options: GroupOptions
  readonly cluster: ClusterView
  readonly patterns: Patterns
  /** Limits the time that matching topics against regular expressions takes in each turn. */
  readonly slices: SlicedTasks
  /** Belongs to one term of one shard. */
  readonly history: RebalanceHistory
}

/** The client details that a group needs. */
export interface Client {
  readonly clientId: string | null
  readonly clientHost: string
  readonly apiVersion: number
}

/** Prefixes the host with a slash, as Kafka does because Java prints addresses that way. */
export function clientOf({ clientId, clientHost, apiVersion }: RequestContext): Client {
  return {
    clientId,
    clientHost: clientHost.startsWith('/') ? clientHost : `/${clientHost}`,
    apiVersion,
  }
}
