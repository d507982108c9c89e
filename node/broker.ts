/** Implements the Broker port for this node by combining the adapters in node/adapters. */

import type { Clock } from '../base/clock.ts'
import type { Disk } from '../base/disk.ts'
import type { BackupsPort } from '../base/wire/messages/backups.ts'
import type { MirrorPort } from '../base/wire/messages/mirror.ts'
import type { Broker, DataPort } from '../kafka/broker.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type {
  AuthorizerPort,
  ControllerContact,
  ControllerPort,
  GroupsPort,
  TransactionsPort,
} from '../kafka/control.ts'
import type { MetadataQuorum } from '../kafka/metadata/quorum/quorum.ts'
import type { QueuesPort, ShareFetchesPort, ShareGroupsPort } from '../kafka/share-ports.ts'
import type { AdmitState } from '../kafka/state-budget.ts'
import type { TelemetryPort } from '../kafka/telemetry-port.ts'
import type { LogStore } from '../storage/log/store/store.ts'
import { NodeCluster } from './adapters/cluster.ts'
import { NodeConfigs } from './adapters/configs.ts'
import { NodeProducers } from './adapters/producers.ts'
import { NodeQuotas } from './adapters/quotas.ts'
import type { NodeTopics } from './adapters/topics.ts'
import type { NodeUsers } from './adapters/users.ts'
import type { ProducerIds } from './coordination/producer-ids.ts'
import type { HealthMonitor } from './health/monitor.ts'
import type { Partitions } from './replicas/partitions.ts'

export class NodeBroker implements Broker {
  readonly data: DataPort
  readonly cluster: NodeCluster
  readonly topics: NodeTopics
  readonly configs: NodeConfigs
  readonly groups: GroupsPort
  readonly shareGroups: ShareGroupsPort
  readonly shareFetches: ShareFetchesPort
  readonly queues: QueuesPort
  readonly backups: BackupsPort
  readonly mirror: MirrorPort
  readonly transactions: TransactionsPort
  readonly producers: NodeProducers
  readonly controller: ControllerPort
  readonly quotas: NodeQuotas
  readonly users: NodeUsers
  readonly telemetry: TelemetryPort | undefined
  readonly authorizer: AuthorizerPort | undefined

  constructor(deps: {
    nodeId: number
    clusterId: string
    settings: () => Settings
    quorum: MetadataQuorum
    partitions: Partitions
    controller: ControllerPort
    topics: NodeTopics
    groups: GroupsPort
    shareGroups: ShareGroupsPort
    shareFetches: ShareFetchesPort
    queues: QueuesPort
    backups: BackupsPort
    mirror: MirrorPort
    transactions: TransactionsPort
    producerIds: ProducerIds
    admitState: AdmitState
    store: LogStore
    disk: Disk
    health: HealthMonitor
    clock: Clock
    hasJustStarted(): boolean
    contact(): ControllerContact
    isUnreachable(nodeId: number): boolean
    authorizer: AuthorizerPort | undefined
    users: NodeUsers
    telemetry: TelemetryPort | undefined
  }) {
    this.data = deps.partitions
    this.cluster = new NodeCluster(deps)
    this.topics = deps.topics
    this.configs = new NodeConfigs(deps)
    this.groups = deps.groups
    this.shareGroups = deps.shareGroups
    this.shareFetches = deps.shareFetches
    this.queues = deps.queues
    this.backups = deps.backups
    this.mirror = deps.mirror
    this.transactions = deps.transactions
    this.controller = deps.controller
    this.quotas = new NodeQuotas(deps.quorum)
    this.authorizer = deps.authorizer
    this.users = deps.users
    this.telemetry = deps.telemetry
    this.producers = new NodeProducers(
      deps.partitions,
      deps.producerIds,
      deps.admitState,
      deps.clock,
    )
  }
}
