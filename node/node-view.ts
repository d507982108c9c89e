/**
 * The parts of a node that diagnosis and the HTTP API use. Each user picks the ones that it needs.
 */

import type { DiskSpace } from '../base/disk.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type { GroupCoordinator } from '../kafka/coordinator/group/group-coordinator.ts'
import type { TransactionCoordinator } from '../kafka/coordinator/transaction/transaction-coordinator.ts'
import type { RaftQuorum } from '../kafka/metadata/quorum/raft-quorum.ts'
import type { SchemaRegistry } from '../kafka/registry/registry.ts'
import type { KafkaServer } from '../kafka/server/listener.ts'
import type { ClientState } from './client-state/client-state.ts'
import type { ClusterMember } from './cluster-member.ts'
import type { Coordinators } from './coordination/coordinators.ts'
import type { Finding, HealthReport } from './health/findings/finding.ts'
import type { Guarded } from './health/findings/visibility.ts'
import type { ClusterLags } from './health/samples/cluster-lags.ts'
import type { ClusterThroughput } from './health/samples/cluster-throughput.ts'
import type { GroupCensus } from './health/samples/group-census.ts'
import type { PartitionCounts } from './health/samples/metadata.ts'
import type { Relay } from './relay/relay.ts'
import type { Partitions } from './replicas/partitions.ts'

/** The cluster is changed only by Kafka requests, which `relay` sends as the user. */
export interface NodeView {
  readonly state: string
  readonly settings: Settings
  readonly identity: { readonly clusterId: string }
  readonly quorum: Pick<
    RaftQuorum,
    'image' | 'leaderId' | 'leaderEpoch' | 'highWatermark' | 'voters' | 'onApplied'
  >
  readonly member: Pick<
    ClusterMember,
    'settings' | 'authorizer' | 'users' | 'mesh' | 'logEnds' | 'disagreements' | 'hasController'
  >
  readonly partitions: Pick<Partitions, 'image' | 'all' | 'find'>
  readonly groups: Pick<
    GroupCoordinator,
    | 'skipped'
    | 'groupSnapshot'
    | 'monitoredSnapshot'
    | 'isSubscribedTo'
    | 'stats'
    | 'phase'
    | 'pastRebalances'
    | 'share'
  >
  readonly transactions: Pick<TransactionCoordinator, 'unfinished' | 'phase'>
  readonly clientState: Pick<ClientState, 'usage' | 'mainSource' | 'idleProducers'>
  readonly server: Pick<KafkaServer, 'permissionsOf' | 'probe' | 'observe' | 'counts'>
  readonly coordinators: Pick<Coordinators, 'shares'>
  readonly health: {
    readonly isOutdated: boolean
    readonly spaces: ReadonlyMap<string, DiskSpace>
    readonly counts: PartitionCounts
    refresh(): Promise<void>
    report(): HealthReport
    warnings(): Guarded<Finding>[]
    findings(): Guarded<Finding>[]
  }
  readonly store: { readonly lastEnd: 'none' | 'stopped' | 'crashed' }
  readonly replicationProbe: { readonly objections: number }
  readonly backups?: { readonly ageMs: number | undefined; readonly intervalMs: number | undefined }
  readonly lags: Pick<ClusterLags, 'measure' | 'measureWaiting'>
  readonly census: GroupCensus
  readonly throughput: Pick<ClusterThroughput, 'read'>
  readonly schemas: SchemaRegistry
  readonly relay: Pick<Relay, 'serve' | 'call'>
}

/** Whether the process of a node responds, which it also does while it is fenced. */
export function isRunning({ settings, member }: NodeView, id: number): boolean {
  return id === settings.nodeId || member.mesh.peers.isUp(id)
}
