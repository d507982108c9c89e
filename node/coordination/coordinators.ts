/**
 * The group, transaction and share coordinators of this node. Each is active for the partitions of
 * its internal topic that this node leads, and all receive the same leadership and metadata events.
 */

import type { Logger } from '../../base/logger.ts'
import type { Turn } from '../../base/turn.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { NONE } from '../../base/wire/errors.ts'
import type { World } from '../../base/world.ts'
import { addPartitionsToTxn } from '../../kafka/api/24-add-partitions-to-txn.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { Admission, ControllerPort } from '../../kafka/control.ts'
import type { Coordinator, InternalTopic } from '../../kafka/coordinator/coordinator.ts'
import { GroupCoordinator } from '../../kafka/coordinator/group/group-coordinator.ts'
import { OFFSETS_TOPIC } from '../../kafka/coordinator/group/records.ts'
import type { HeapShortage } from '../../kafka/coordinator/shard.ts'
import { SHARE_STATE_TOPIC } from '../../kafka/coordinator/share/records.ts'
import type { Tables } from '../../kafka/coordinator/snapshots/table-store.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import { TransactionCoordinator } from '../../kafka/coordinator/transaction/transaction-coordinator.ts'
import type { MetadataDelta } from '../../kafka/metadata/image/apply.ts'
import { levelOfRecords } from '../../kafka/metadata/image/features.ts'
import type { AdmitState } from '../../kafka/state-budget.ts'
import type { NodeTopics } from '../adapters/topics.ts'
import { limitOf } from '../client-state/heap.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { ClusterLags } from '../health/samples/cluster-lags.ts'
import { groupOptions, transactionOptions } from '../options.ts'
import type { Relay } from '../relay/relay.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { Shares } from '../share/shares.ts'
import { ImageClusterView } from './cluster-view.ts'
import { PartitionCoordinatorLog } from './coordinator-log.ts'
import { coordinatorTables, tableLog } from './coordinator-tables.ts'
import { CoordinatorTopicLookup } from './internal-topics.ts'
import type { ProducerIds } from './producer-ids.ts'
import { TransactionCalls } from './transaction-calls.ts'
import { TransactionMarkers } from './transaction-markers.ts'

export interface CoordinatorsDeps {
  readonly world: World
  readonly turn: Turn
  readonly settings: Settings
  readonly logger: Logger
  readonly partitions: Partitions
  readonly relay: Relay
  readonly topics: NodeTopics
  readonly producerIds: ProducerIds
  readonly controller: ControllerPort
  /** The coordinator of the schema registry. */
  readonly schemas: Coordinator
  readonly admitState: AdmitState
  readonly heapShortage: HeapShortage
  readonly lags: Pick<ClusterLags, 'measure' | 'logStartOffsets' | 'emptyOffsets'>
  readonly member: Pick<ClusterMember, 'self' | 'mesh' | 'brokerEpoch' | 'settings' | 'authorizer'>
}

/** The request context for AddPartitionsToTxn calls that a node makes on behalf of a client. */
const OF_NODE = { apiVersion: addPartitionsToTxn.versions[1], connectionId: -1 }

export class Coordinators {
  readonly topics: CoordinatorTopicLookup[] = []
  readonly groups: GroupCoordinator
  readonly transactions: TransactionCoordinator
  readonly transactionCalls: TransactionCalls
  readonly tables: Tables
  readonly shares: Shares
  readonly cluster: ImageClusterView
  readonly offsetsTopic: CoordinatorTopicLookup
  readonly heapShortage: HeapShortage
  readonly #byTopic: ReadonlyMap<string, Coordinator>

  constructor(deps: CoordinatorsDeps) {
    const { world, turn, settings, logger, partitions, topics, member, admitState, heapShortage } =
      deps
    const { random, maybe } = world
    // Stored group and transaction state expires by cluster time.
    const clock = member.mesh.time.asClock()
    // Mutation test: expiry-by-local-clock
    const expiryMs = () => member.mesh.time.expiryMs()
    const common = { clock, expiryMs, turn, random, logger, maybe, admitState, heapShortage }
    const lookUp = ({ name }: InternalTopic) => {
      this.topics.push(new CoordinatorTopicLookup(name, partitions, topics, logger))
      return this.topics.at(-1)!
    }
    const offsetsTopic = lookUp(OFFSETS_TOPIC)
    this.offsetsTopic = offsetsTopic
    this.heapShortage = heapShortage
    const markers = new TransactionMarkers(clock, logger, partitions, (name) =>
      this.#byTopic.get(name),
    )
    const admit = async (admission: Admission) => {
      const error = await this.transactionCalls.admit(admission)
      return error === NONE ? markers.abortHanging(admission) : error
    }
    this.cluster = new ImageClusterView(
      () => partitions.image,
      () => member.settings(),
    )
    const budgetBytes = () => limitOf(member.settings(), world.heapBytes)
    const shareTopic = lookUp(SHARE_STATE_TOPIC)
    this.shares = new Shares({
      ...deps,
      ...common,
      cluster: this.cluster,
      stateTopic: shareTopic,
      budgetBytes,
      groups: () => this.groups,
    })
    this.groups = new GroupCoordinator({
      ...common,
      share: { states: this.shares.calls, measure: (positions) => deps.lags.measure(positions) },
      logStartOffsets: (wanted) => deps.lags.logStartOffsets(wanted),
      emptyOffsets: (wanted) => deps.lags.emptyOffsets(wanted),
      budgetBytes,
      options: groupOptions(settings),
      cluster: this.cluster,
      stateTopic: offsetsTopic,
      admit,
    })
    this.transactionCalls = new TransactionCalls({
      self: member.self,
      clock,
      logger,
      partitions,
      peer: (id) => member.mesh.peer(id),
      level: () => levelOfRecords(partitions.image),
      addPartitions: (transaction) => this.transactions.addPartitions(OF_NODE, transaction),
      writeMarkers: (request) => markers.write(request),
    })
    this.transactions = new TransactionCoordinator({
      ...common,
      options: transactionOptions(settings),
      stateTopic: lookUp(TRANSACTIONS_TOPIC),
      markers: this.transactionCalls,
      admit,
      writeMarkers: (request) => markers.write(request),
      offsetsOf: async (groupId) => {
        if (offsetsTopic.partitionCount() === 0) await offsetsTopic.create()
        const count = offsetsTopic.partitionCount()
        if (count === 0) return undefined
        return { topic: OFFSETS_TOPIC.name, partition: partitionOf(groupId, count) }
      },
      producerId: () => deps.producerIds.take(),
    })
    const all: readonly Coordinator[] = [
      this.groups,
      this.transactions,
      this.shares.coordinator,
      deps.schemas,
    ]
    this.#byTopic = new Map(all.map((one) => [one.topic.name, one]))
    const internalTopics = all.map(({ topic }) => topic).filter(({ hasNoTable }) => !hasNoTable)
    this.tables = coordinatorTables({ world, settings, logger, partitions, internalTopics })
  }

  /** Returns undefined if the topic does not belong to a coordinator. */
  topic(name: string): InternalTopic | undefined {
    return this.#byTopic.get(name)?.topic
  }

  /** The load state of a partition's coordinator; undefined if the topic has no coordinator. */
  phase(topic: string, partition: number) {
    return this.#byTopic.get(topic)?.phase(partition)
  }

  /** Must be called before replicas are hosted, so that no leadership change is missed. */
  follow(partitions: Partitions): void {
    partitions.addLeadershipListener({
      onLeading: (partition) => {
        this.shares.queues.open(partition)
        const coordinator = this.#byTopic.get(partition.topic)
        // A restore ends with a new leader epoch, in which the coordinator loads the records.
        if (coordinator === undefined || partition.tier.restoring !== undefined) return
        const { topic } = coordinator
        const table = topic.hasNoTable ? undefined : this.tables.of(tableLog(partition, topic))
        coordinator.onLeadership(partition.index, new PartitionCoordinatorLog(partition, table))
      },
      onResigned: (topic, index) => this.#byTopic.get(topic)?.onResignation(index),
    })
  }

  apply(delta: MetadataDelta): void {
    this.shares.queues.onMetadata()
    const change = this.cluster.changeOf(delta)
    if (change !== undefined) this.groups.onClusterChanged(change)
    const { removedTopics } = delta
    if (removedTopics.length === 0) return
    const topics = removedTopics.map(({ name, id }) => ({ name, topicId: id }))
    for (const coordinator of this.#byTopic.values()) coordinator.onTopicsDeleted?.(topics)
  }

  async close(): Promise<void> {
    for (const coordinator of this.#byTopic.values()) coordinator.close()
    this.transactionCalls.close()
    this.shares.close()
    await this.tables.close()
  }
}
