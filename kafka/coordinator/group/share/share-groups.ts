/** The group coordinator's interface to the request handlers of share groups. */

import {
  INVALID_GROUP_ID,
  NON_EMPTY_GROUP,
  NONE,
  NOT_COORDINATOR,
} from '../../../../base/wire/errors.ts'
import type {
  ShareGroupHeartbeatRequest,
  ShareGroupHeartbeatResponse,
} from '../../../../base/wire/messages/76-share-group-heartbeat.ts'
import type { AlterShareGroupOffsetsRequest } from '../../../../base/wire/messages/91-alter-share-group-offsets.ts'
import type { DeleteShareGroupOffsetsRequest } from '../../../../base/wire/messages/92-delete-share-group-offsets.ts'
import type { RequestContext } from '../../../api/request-context.ts'
import type { Failure } from '../../../api/spec.ts'
import type {
  DescribedShareGroup,
  ShareGroupsPort,
  ShareOffsetsQuery,
} from '../../../share-ports.ts'
import { confirm } from '../../decision.ts'
import { SHARE_STATE_BYTES } from '../../share/share-states.ts'
import type { ClusterView } from '../cluster-view.ts'
import { type AdmitMember, ELEMENT_BYTES } from '../group-sizes.ts'
import { ASSIGNOR_NAME } from './assignor.ts'
import { coordinatorFailure } from './failures.ts'
import { ShareGroup, withTopics } from './share-group.ts'
import { ShareOffsets, type ShareOffsetsDeps, type SharePosition } from './share-offsets.ts'
import { JOIN_EPOCH } from './share-store.ts'
import { type GroupShard, StateSync } from './state-sync.ts'

export interface ShareGroupsDeps extends ShareOffsetsDeps {
  readonly admitMember: AdmitMember
  shardOf(groupId: string): GroupShard | undefined
}

export class ShareGroups implements ShareGroupsPort {
  readonly #deps: ShareGroupsDeps
  readonly #sync: StateSync
  readonly #offsets: ShareOffsets

  constructor(deps: ShareGroupsDeps) {
    this.#deps = deps
    this.#sync = new StateSync(deps.states)
    this.#offsets = new ShareOffsets(deps, this.#sync)
  }

  get isEnabled(): boolean {
    return this.#deps.cluster.featureLevel('share.version') > 0
  }

  heartbeat(context: RequestContext, request: ShareGroupHeartbeatRequest) {
    const { clientId, clientHost, apiVersion } = context
    // Kafka prefixes the host with a slash, because Java prints addresses that way.
    const client = { clientId, clientHost: `/${clientHost}`, apiVersion }
    return this.#on(request.groupId, (shard) => {
      const { groupId, memberEpoch, subscribedTopicNames } = request
      const rejection =
        memberEpoch === JOIN_EPOCH && this.#admit(context, groupId, subscribedTopicNames ?? [])
      if (rejection) return rejection
      const result = shard.perform<ShareGroupHeartbeatResponse | Failure>(
        ({ share }) => share.heartbeat(request, client),
        coordinatorFailure,
      )
      const group = shard.state?.share.get(request.groupId)
      if (group !== undefined) void this.#sync.start(shard, group)
      return result
    })
  }

  /** A new group is also charged for the state of its share-partitions. */
  #admit(context: RequestContext, groupId: string, topics: readonly string[]): Failure | undefined {
    const { admitMember, cluster, shardOf } = this.#deps
    const isNew = shardOf(groupId)?.state?.get(groupId) === undefined
    const count = topics.reduce((sum, name) => sum + (cluster.topic(name)?.partitionCount ?? 0), 0)
    return admitMember(
      context,
      groupId,
      topics.length * ELEMENT_BYTES + (isNew ? count * SHARE_STATE_BYTES : 0),
    )
  }

  describe(groupId: string): Promise<DescribedShareGroup | Failure> {
    return this.#on(groupId, (shard) =>
      shard.read(({ share }) => {
        const group = share.find(groupId)
        return group instanceof ShareGroup ? describe(group, this.#deps.cluster) : group
      }, coordinatorFailure),
    )
  }

  describeOffsets({ groupId, topics }: ShareOffsetsQuery) {
    return this.#on(groupId, (shard) => this.#offsets.describe(shard, groupId, topics))
  }

  alterOffsets(request: AlterShareGroupOffsetsRequest, context: RequestContext) {
    const { groupId, topics } = request
    return this.#on(groupId, async (shard) => {
      const isNew = shard.state?.get(groupId) === undefined
      const names = topics.map(({ topicName }) => topicName)
      return (isNew && this.#admit(context, groupId, names)) || this.#offsets.alter(shard, request)
    })
  }

  deleteOffsets(request: DeleteShareGroupOffsetsRequest) {
    return this.#on(request.groupId, (shard) => this.#offsets.delete(shard, request))
  }

  /**
   * Adds a restored topic to a group, which is created unless a group of another kind has its name.
   * Returns an error code.
   */
  async adoptTopic(groupId: string, topic: string): Promise<number> {
    const shard = this.#deps.shardOf(groupId)
    if (shard === undefined) return NOT_COORDINATOR
    const error = await shard.perform<number>(({ share }) => {
      const group = share.findOrNew(groupId)
      const topics = group instanceof ShareGroup && withTopics(group, [topic], this.#deps.cluster)
      if (!topics) return confirm(NONE)
      const records = [share.nextEpoch(group), group.topicsRecord(topics)]
      return { records, response: NONE, isAtomic: true }
    }, Number)
    const group = shard.state?.share.get(groupId)
    return error !== NONE || group === undefined ? error : this.#sync.finish(shard, group)
  }

  /** Returns nothing unless the group is a share group that this node coordinates. */
  async positions(groupId: string): Promise<SharePosition[]> {
    const group = this.#deps.shardOf(groupId)?.state?.share.get(groupId)
    return group === undefined ? [] : this.#offsets.positions(groupId, group.topics)
  }

  /** Deletes a share group's state, which must precede the deletion of the group itself. */
  async prepareDeletion(shard: GroupShard, groupId: string): Promise<number> {
    const failure = await this.#offsets.deleteState(shard, groupId, () => true)
    if (failure !== undefined) return failure.errorCode
    // A member may have joined in the meantime.
    return shard.state?.share.get(groupId)?.topics.size ? NON_EMPTY_GROUP : NONE
  }

  async #on<T>(groupId: string, run: (shard: GroupShard) => T | Promise<T>): Promise<T | Failure> {
    if (groupId === '') return { errorCode: INVALID_GROUP_ID, message: 'The group ID is empty.' }
    const shard = this.#deps.shardOf(groupId)
    return shard === undefined ? coordinatorFailure(NOT_COORDINATOR) : run(shard)
  }
}

function describe(group: ShareGroup, cluster: ClusterView): DescribedShareGroup {
  return {
    errorCode: NONE,
    groupId: group.groupId,
    groupState: group.state,
    groupEpoch: group.epoch,
    assignmentEpoch: group.epoch,
    assignorName: ASSIGNOR_NAME,
    members: [...group.members].map(([memberId, member]) => ({
      ...member,
      memberId,
      memberEpoch: group.assignments.get(memberId)?.memberEpoch ?? 0,
      assignment: { topicPartitions: group.assignedTopics(memberId, cluster) },
    })),
  }
}
