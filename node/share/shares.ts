/**
 * Assembles a node's parts of share groups, apart from membership (see docs/build/share-groups.md).
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { Turn } from '../../base/turn.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { CoordinatorTopic } from '../../kafka/coordinator/coordinator.ts'
import type { ClusterView } from '../../kafka/coordinator/group/cluster-view.ts'
import type { HeapShortage } from '../../kafka/coordinator/shard.ts'
import { ShareFetches } from '../../kafka/coordinator/share/leader/share-fetches.ts'
import { ShareCoordinator } from '../../kafka/coordinator/share/share-coordinator.ts'
import type { AdmitState } from '../../kafka/state-budget.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { NodeDeadLetterTopics } from './dead-letter-topics.ts'
import { cachedDeliverySettings } from './delivery-settings.ts'
import { GroupQueries, type GroupQueriesDeps } from './group-queries.ts'
import { Queues } from './queues.ts'
import { ShareCalls } from './share-calls.ts'

export interface SharesDeps extends Pick<GroupQueriesDeps, 'relay' | 'groups'> {
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly maybe: (name: string) => boolean
  readonly heapShortage: HeapShortage
  readonly admitState: AdmitState
  /** `client.state.max.bytes` */
  readonly budgetBytes: () => number
  readonly partitions: Partitions
  readonly cluster: ClusterView
  readonly controller: ControllerPort
  /** The topic `__share_group_state`. */
  readonly stateTopic: CoordinatorTopic
  readonly member: Pick<ClusterMember, 'self' | 'mesh' | 'settings' | 'authorizer'>
}

export class Shares {
  readonly coordinator: ShareCoordinator
  readonly calls: ShareCalls
  readonly fetches: ShareFetches
  readonly queues: Queues

  constructor(deps: SharesDeps) {
    const { turn, logger, partitions, member, controller } = deps
    const clock = member.mesh.time.asScheduleClock()
    const image = () => partitions.image
    const settings = () => member.settings()
    const number = (name: string) => settings().number(name)
    this.coordinator = new ShareCoordinator({
      ...deps,
      clock,
      hasTopic: (topicId) => deps.cluster.topicById(topicId) !== undefined,
      options: {
        updatesPerSnapshot: number('share.coordinator.snapshot.update.records.per.snapshot'),
        pruneIntervalMs: number('share.coordinator.state.topic.prune.interval.ms'),
        writeTimeoutMs: number('share.coordinator.write.timeout.ms'),
      },
    })
    const calls = new ShareCalls({
      ...deps,
      self: member.self,
      peer: (id) => member.mesh.peer(id),
      perform: (operation) => this.coordinator.perform(operation),
    })
    this.calls = calls
    const settingsOf = cachedDeliverySettings(deps.cluster, image, settings)
    this.fetches = new ShareFetches({
      clock,
      turn,
      logger,
      data: partitions,
      replica: (topic, index) => partitions.find(topic, index),
      states: calls,
      deadLetterTopics: new NodeDeadLetterTopics({
        calls,
        controller,
        image,
        settings,
        authorizer: member.authorizer,
      }),
      settingsOf,
      cancellationsOf: (replica) => this.queues.cancellationsOf(replica as Partition),
      sessionsMax: number('group.share.max.share.sessions'),
      fetchBytesMax: number('fetch.max.bytes'),
      admitState: deps.admitState,
      budgetBytes: deps.budgetBytes,
    })
    const led = this.fetches.partitions
    const replays = new GroupQueries(deps)
    const isRunning = async (groupId: string, topic: string) => {
      if (settingsOf(groupId, topic).isPaused) return false
      return replays.isSubscribed({ groupId, topic })
    }
    this.queues = new Queues({ ...deps, clock, settings, states: calls, led, replays, isRunning })
  }

  close(): void {
    this.queues.close()
    this.fetches.close()
    this.calls.close()
  }
}
