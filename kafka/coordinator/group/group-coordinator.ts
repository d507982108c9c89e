/**
 * The group coordinator's interface to request handlers, with one method per API in the form of its
 * latest version (handlers convert older ones). It routes each group to its shard and assembles the
 * responses. The group logic is in groups.ts.
 *
 * Invariant: each request gets exactly one response, and responses about durable state remain valid
 * after a failover.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import { SlicedTasks, Slices } from '../../../base/slices.ts'
import type { Turn } from '../../../base/turn.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  INVALID_GROUP_ID,
  INVALID_REQUEST,
  INVALID_SESSION_TIMEOUT,
  NONE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
  STALE_MEMBER_EPOCH,
} from '../../../base/wire/errors.ts'
import type {
  OffsetCommitRequest,
  OffsetCommitResponse,
} from '../../../base/wire/messages/08-offset-commit.ts'
import type {
  OffsetFetchRequest,
  OffsetFetchResponse,
} from '../../../base/wire/messages/09-offset-fetch.ts'
import type {
  FindCoordinatorRequest,
  FindCoordinatorResponse,
} from '../../../base/wire/messages/10-find-coordinator.ts'
import type {
  JoinGroupRequest,
  JoinGroupResponse,
} from '../../../base/wire/messages/11-join-group.ts'
import type {
  HeartbeatRequest,
  HeartbeatResponse,
} from '../../../base/wire/messages/12-heartbeat.ts'
import type {
  LeaveGroupRequest,
  LeaveGroupResponse,
} from '../../../base/wire/messages/13-leave-group.ts'
import type {
  SyncGroupRequest,
  SyncGroupResponse,
} from '../../../base/wire/messages/14-sync-group.ts'
import type {
  DescribeGroupsRequest,
  DescribeGroupsResponse,
} from '../../../base/wire/messages/15-describe-groups.ts'
import type {
  ListGroupsRequest,
  ListGroupsResponse,
} from '../../../base/wire/messages/16-list-groups.ts'
import { OWN_SOFTWARE } from '../../../base/wire/messages/18-api-versions.ts'
import type {
  TxnOffsetCommitRequest,
  TxnOffsetCommitResponse,
} from '../../../base/wire/messages/28-txn-offset-commit.ts'
import type {
  DeleteGroupsRequest,
  DeleteGroupsResponse,
} from '../../../base/wire/messages/42-delete-groups.ts'
import type {
  OffsetDeleteRequest,
  OffsetDeleteResponse,
} from '../../../base/wire/messages/47-offset-delete.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type {
  ConsumerGroupDescribeRequest,
  ConsumerGroupDescribeResponse,
} from '../../../base/wire/messages/69-consumer-group-describe.ts'
import type { Marker } from '../../../storage/log/producers/transaction-index.ts'
import type { RequestContext } from '../../api/define.ts'
import type { Admission, GroupsPort } from '../../control.ts'
import type { AdmitState } from '../../state-budget.ts'
import { type Coordinator, type CoordinatorTopic, findCoordinators } from '../coordinator.ts'
import { LateRequestGuard } from '../late-requests.ts'
import type { CoordinatorLog } from '../log.ts'
import { CoordinatorProbe } from '../probe.ts'
import { fitsInRecord } from '../record-strings.ts'
import { CoordinatorRuntime } from '../runtime.ts'
import type { HeapShortage, Shard, ShardSize } from '../shard.ts'
import type { ClusterChange, ClusterView } from './cluster-view.ts'
import { ConsumerApis } from './consumer/consumer-apis.ts'
import { Patterns } from './consumer/patterns.ts'
import type { CommitTopic } from './group.ts'
import {
  describe,
  describeError,
  GroupFilter,
  type GroupSnapshot,
  type GroupStats,
  groupListing,
  list,
  monitoredSnapshot,
  snapshot,
  stats,
} from './group-reads.ts'
import { GroupAdmission } from './group-sizes.ts'
import type { EmptyOffsets, TopicPartition } from './group-starts.ts'
import { Groups } from './groups.ts'
import {
  EXPIRED_RESET,
  type FetchedGroup,
  type LogStartOffsets,
  OffsetFetch,
} from './offset-fetch.ts'
import type { PartitionError } from './offset-rules.ts'
import type { GroupPosition } from './offsets.ts'
import { clientOf, type GroupOptions } from './options.ts'
import { joinError, syncError } from './rebalance.ts'
import { PastRebalances, RebalanceHistory } from './rebalance-history.ts'
import { type GroupRecord, groupRecords, OFFSETS_TOPIC } from './records.ts'
import { ShareGroups, type ShareGroupsDeps } from './share/share-groups.ts'
import { SkippedRecords } from './skipped-records.ts'
import { UnusedGroups } from './unused-groups.ts'

export interface GroupCoordinatorDeps {
  readonly clock: Clock
  /** The time used for expiry. Defaults to the time of `clock`. */
  readonly expiryMs?: () => number
  readonly turn: Turn
  readonly random: Random
  readonly logger: Logger
  readonly options: GroupOptions
  readonly cluster: ClusterView
  readonly stateTopic: CoordinatorTopic
  readonly share: Pick<ShareGroupsDeps, 'states' | 'measure'>
  readonly logStartOffsets: LogStartOffsets
  readonly emptyOffsets: EmptyOffsets
  /** Verifies or adds a partition with the transaction's coordinator; see TransactionsPort. */
  admit(admission: Admission): Promise<number>
  /** The value of `client.state.max.bytes` on this node. */
  budgetBytes(): number
  /** Without these two, the state has no limit. */
  readonly admitState?: AdmitState
  readonly heapShortage?: HeapShortage
  /** Fault injection hook for simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
}

type GroupShard = Shard<Groups, GroupRecord>

const GROUP_KEY = 0
/** From this version, TxnOffsetCommit tells a missing group from a stale epoch (KIP-1319). */
const GROUP_ERRORS_SINCE = 6
/** From this version, TxnOffsetCommit implicitly adds the group to the transaction (KIP-890). */
const ADDS_GROUP_SINCE = 5
const KNOWS_ABORTABLE_SINCE = 4
const ADMISSIONS_MAX = 5

export class GroupCoordinator implements GroupsPort, Coordinator {
  readonly topic = OFFSETS_TOPIC
  readonly probe = new CoordinatorProbe()
  readonly lateRequests: LateRequestGuard
  readonly share: ShareGroups
  readonly skipped: SkippedRecords
  readonly #clock: Clock
  readonly #options: GroupOptions
  readonly #stateTopic: CoordinatorTopic
  readonly #admit: (admission: Admission) => Promise<number>
  readonly #logStartOffsets: LogStartOffsets
  readonly #emptyOffsets: EmptyOffsets
  readonly pastRebalances = new PastRebalances()
  readonly #runtime: CoordinatorRuntime<Groups, GroupRecord>
  readonly #admission: GroupAdmission
  readonly #consumerApis: ConsumerApis
  readonly #unused: UnusedGroups

  constructor(deps: GroupCoordinatorDeps) {
    const { clock, turn, random, logger, options, cluster } = deps
    this.#clock = clock
    this.#options = options
    this.#stateTopic = deps.stateTopic
    this.#admit = deps.admit
    this.#logStartOffsets = deps.logStartOffsets
    this.skipped = new SkippedRecords(deps.logger)
    this.#emptyOffsets = deps.emptyOffsets
    this.lateRequests = new LateRequestGuard(clock)
    const shardOf = (groupId: string) => this.#shardOf(groupId)
    this.#admission = new GroupAdmission(deps.admitState, (groupId) => shardOf(groupId)?.state)
    const admitMember = this.#admission.member
    this.share = new ShareGroups({ ...deps.share, cluster, shardOf, admitMember })
    const { expiryMs = () => clock.nowMs() } = deps
    const patterns = new Patterns()
    this.#consumerApis = new ConsumerApis({ random, options, patterns, shardOf, admitMember })
    const { probe } = this
    const slices = new SlicedTasks(clock)
    const groupDeps = { clock, expiryMs, random, logger, probe, options, cluster, patterns }
    this.#unused = new UnusedGroups({
      clock,
      logger,
      checkMs: options.offsetsRetentionCheckMs,
      budgetBytes: deps.budgetBytes,
      shards: () => this.#runtime.shards(),
      deleteGroup: (groupId) => this.#deleteGroup(groupId),
    })
    this.#runtime = new CoordinatorRuntime<Groups, GroupRecord>({
      clock,
      turn,
      logger,
      probe: this.probe,
      codec: groupRecords,
      appendTimeoutMs: options.commitTimeoutMs,
      ...(deps.maybe && { maybe: deps.maybe }),
      heapShortage: deps.heapShortage,
      makeState: (port) =>
        new Groups({ ...groupDeps, slices, history: new RebalanceHistory(clock) }, port),
      onActivated: (partition, groups, log) => {
        this.#unused.start()
        this.lateRequests.onActivated(partition, (id) => progressOf(Number(id), groups, log))
      },
      onDeactivated: (partition) => {
        const groups = this.#runtime.shard(partition)?.state
        if (groups !== undefined) this.pastRebalances.add(groups.history)
        this.lateRequests.onDeactivated(partition)
      },
    })
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    this.lateRequests.onLeadership(partition, log.leaderEpoch)
    this.#runtime.onLeadership(partition, log)
  }

  phase(partition: number) {
    return this.#runtime.shard(partition)?.phase ?? 'unloaded'
  }

  onResignation(partition: number): void {
    this.lateRequests.onResignation(partition)
    this.#runtime.onResignation(partition)
  }

  /** Deletes the committed offsets of deleted topics. */
  onTopicsDeleted(topics: readonly { name: string; topicId: string }[]): void {
    for (const shard of this.#runtime.shards()) {
      shard.defer((groups) => groups.deleteTopics(topics))
    }
  }

  /** A shard that is still loading sees the new metadata when it is activated. */
  onClusterChanged(change: ClusterChange): void {
    for (const shard of this.#runtime.shards()) shard.state?.onClusterChanged(change)
  }

  shards(): Iterable<ShardSize> {
    return this.#runtime.shards()
  }

  close(): void {
    this.#unused.close()
    this.#runtime.close()
  }

  /** Yields a summary of each group, which is cheap enough for metrics. */
  *stats(): Generator<GroupStats> {
    for (const { state: groups } of this.#runtime.shards()) {
      if (groups === undefined) continue
      for (const group of groups.all()) yield stats(groups, group)
    }
  }

  /** Estimates the number of committed offsets in the cluster from the shards on this node. */
  estimateOffsets(): number {
    const sizes = [...this.#runtime.shards()].flatMap(({ state }) => state?.offsets.size ?? [])
    const mean = sizes.reduce((sum, size) => sum + size, 0) / Math.max(1, sizes.length)
    return Math.round(mean * this.#stateTopic.partitionCount())
  }

  /** Returns the replicated offsets in one partition of the offsets topic, or an error code. */
  async positions(partition: number): Promise<GroupPosition[] | number> {
    const shard = this.#runtime.shard(partition)
    if (shard === undefined) return NOT_COORDINATOR
    return shard.read<GroupPosition[] | number>((groups) => groups.positions(), Number)
  }

  /** Commits offsets from a backup, even if the group has members. Returns an error code. */
  async restoreOffsets(groupId: string, topics: readonly CommitTopic[]): Promise<number> {
    const shard = this.#shardOf(groupId)
    return shard?.perform((groups) => groups.restore(groupId, topics), Number) ?? NOT_COORDINATOR
  }

  /** Returns undefined if the group is not loaded on this node. */
  groupSnapshot(groupId: string): GroupSnapshot | undefined {
    const shard = this.#shardOf(groupId)
    const group = shard?.state?.get(groupId)
    return group === undefined ? undefined : snapshot(shard!.state!, group, shard!.partition)
  }

  /** Returns the part of a group that metrics and findings cover, or undefined if there is none. */
  monitoredSnapshot(groupId: string): GroupSnapshot | undefined {
    const shard = this.#shardOf(groupId)
    const group = shard?.state?.get(groupId)
    return group && monitoredSnapshot(shard!.state!, group, shard!.partition)
  }

  isSubscribedTo(groupId: string, topic: string): boolean {
    return this.#shardOf(groupId)?.state?.get(groupId)?.isSubscribedTo(topic) ?? false
  }

  #shardOf(groupId: string): GroupShard | undefined {
    const partitionCount = this.#stateTopic.partitionCount()
    if (partitionCount === 0) return undefined
    return this.#runtime.shard(partitionOf(groupId, partitionCount))
  }

  joinGroup(context: RequestContext, request: JoinGroupRequest): Promise<JoinGroupResponse> {
    const { apiVersion } = context
    return new Promise((resolve) => {
      const reply = (response: JoinGroupResponse) => resolve(shapeJoin(response, apiVersion))
      const reject = (error: number) => reply(joinError(request.memberId, error))
      const { minSessionTimeoutMs, maxSessionTimeoutMs } = this.#options
      const { groupId, sessionTimeoutMs } = request
      if (groupId === '' || !fitsInRecord(groupId)) return reject(INVALID_GROUP_ID)
      const names = [request.memberId, request.groupInstanceId ?? '', request.protocolType]
      if (
        !names.every(fitsInRecord) ||
        !request.protocols.every(({ name }) => fitsInRecord(name))
      ) {
        return reject(INVALID_REQUEST)
      }
      if (sessionTimeoutMs < minSessionTimeoutMs || sessionTimeoutMs > maxSessionTimeoutMs) {
        return reject(INVALID_SESSION_TIMEOUT)
      }
      const shard = this.#shardOf(groupId)
      if (shard === undefined) return reject(NOT_COORDINATOR)
      if (request.memberId === '') {
        const bytes = request.protocols.reduce((sum, { metadata }) => sum + metadata.length, 0)
        const failure = this.#admission.member(context, groupId, bytes)
        if (failure !== undefined) return reject(failure.errorCode)
      }
      const client = clientOf(context)
      const group = shard.state?.consumer.live(groupId)
      if (group !== undefined) {
        const joined = shard.perform(
          ({ consumer }) => consumer.classicMembers.join(group, request, client),
          (error) => joinError(request.memberId, error),
        )
        return void Promise.resolve(joined).then(reply)
      }
      return shard.change((groups) => groups.join(request, client, reply), reject)
    })
  }

  syncGroup(_context: RequestContext, request: SyncGroupRequest): Promise<SyncGroupResponse> {
    return new Promise((resolve) => {
      const reject = (error: number) => resolve(syncError(error))
      if (request.groupId === '') return reject(INVALID_GROUP_ID)
      const shard = this.#shardOf(request.groupId)
      if (shard === undefined) return reject(NOT_COORDINATOR)
      const group = shard.state?.consumer.live(request.groupId)
      if (group !== undefined) {
        return resolve(
          shard.perform(({ consumer }) => consumer.classicMembers.sync(group, request), syncError),
        )
      }
      return shard.change((groups) => groups.sync(request, resolve), reject)
    })
  }

  async heartbeat(_context: RequestContext, request: HeartbeatRequest): Promise<HeartbeatResponse> {
    if (request.groupId === '') return { errorCode: INVALID_GROUP_ID }
    const shard = this.#shardOf(request.groupId)
    if (shard === undefined) return { errorCode: NOT_COORDINATOR }
    // Sessions do not expire while the shard is loading, so the heartbeat can succeed.
    if (shard.errorCode === COORDINATOR_LOAD_IN_PROGRESS) return { errorCode: NONE }
    if (shard.errorCode !== NONE) return { errorCode: shard.errorCode }
    return { errorCode: shard.state!.heartbeat(request) }
  }

  consumerGroupHeartbeat(
    context: RequestContext,
    request: ConsumerGroupHeartbeatRequest,
    mayDescribe: (topic: string) => boolean,
  ): Promise<ConsumerGroupHeartbeatResponse> {
    return this.#consumerApis.heartbeat(context, request, mayDescribe)
  }

  async consumerGroupDescribe(
    _context: RequestContext,
    { groupIds }: ConsumerGroupDescribeRequest,
  ): Promise<ConsumerGroupDescribeResponse> {
    return { groups: await Promise.all(groupIds.map((id) => this.#consumerApis.describe(id))) }
  }

  async leaveGroup(
    _context: RequestContext,
    request: LeaveGroupRequest,
  ): Promise<LeaveGroupResponse> {
    const fail = (errorCode: number): LeaveGroupResponse => ({ errorCode, members: [] })
    const { groupId, members } = request
    if (groupId === '') return fail(INVALID_GROUP_ID)
    const shard = this.#shardOf(groupId)
    if (shard === undefined) return fail(NOT_COORDINATOR)
    const errors = await shard.perform<number[] | number>(
      (groups) => groups.leave(groupId, members),
      (error) => error,
    )
    if (typeof errors === 'number') return fail(errors)
    assert(errors.length === members.length, 'each leaving member must have an error code')
    return {
      errorCode: NONE,
      members: members.map(({ memberId, groupInstanceId }, i) => ({
        memberId,
        groupInstanceId,
        errorCode: errors[i]!,
      })),
    }
  }

  /** The handler has checked that the partitions exist, and set each topic's name and ID. */
  async offsetCommit(
    context: RequestContext,
    request: OffsetCommitRequest,
  ): Promise<OffsetCommitResponse> {
    return { topics: this.#committed(request.topics, await this.#commit(context, request)) }
  }

  /** `errors` is one error code for all partitions, or the errors of each topic's partitions. */
  #committed(topics: OffsetCommitRequest['topics'], errors: number | PartitionError[][]) {
    const responses = topics.map(({ name, topicId, partitions }, i) => ({
      name,
      topicId,
      partitions:
        typeof errors === 'number'
          ? partitions.map(({ partitionIndex }) => ({ partitionIndex, errorCode: errors }))
          : errors[i]!,
    }))
    for (const { partitions } of responses) {
      for (const { errorCode } of partitions) this.probe.committed(errorCode)
    }
    return responses
  }

  /** Like `offsetCommit`, but the offsets take effect when the transaction commits. */
  async txnOffsetCommit(
    context: RequestContext,
    request: TxnOffsetCommitRequest,
  ): Promise<TxnOffsetCommitResponse> {
    const errors = await this.#commitInTransaction(request, context)
    const isNewer = errors === GROUP_ID_NOT_FOUND || errors === STALE_MEMBER_EPOCH
    const known = isNewer && context.apiVersion < GROUP_ERRORS_SINCE ? ILLEGAL_GENERATION : errors
    return { topics: this.#committed(request.topics, known) }
  }

  async #commitInTransaction(
    request: TxnOffsetCommitRequest,
    context: RequestContext,
  ): Promise<number | PartitionError[][]> {
    const { apiVersion } = context
    const { groupId, transactionalId, producerId, producerEpoch } = request
    if (!fitsInRecord(groupId)) return INVALID_GROUP_ID
    const admission = {
      transactionalId,
      producerId,
      producerEpoch,
      topic: this.topic.name,
      partition: partitionOf(groupId, Math.max(1, this.#stateTopic.partitionCount())),
      adds: apiVersion >= ADDS_GROUP_SINCE,
      knowsAbortable: apiVersion >= KNOWS_ABORTABLE_SINCE,
    }
    const { memberId, groupInstanceId, generationIdOrMemberEpoch: generationId } = request
    const admit = this.#admission.commit(context, groupId)
    const commit = { groupId, memberId, groupInstanceId, generationId, retentionTimeMs: -1, admit }
    const transaction = { producerId, producerEpoch }
    // Retry if the transaction ends while its coordinator is being asked.
    for (let tries = 0; tries < ADMISSIONS_MAX; tries++) {
      const shard = this.#shardOf(groupId)
      if (shard === undefined) return NOT_COORDINATOR
      if (shard.errorCode !== NONE) return shard.errorCode
      const groups = shard.state!
      if (!groups.pending.isOpen(transaction)) {
        groups.asked.add(transaction)
        const error = await this.#admit(admission)
        const hasEnded = !groups.asked.delete(transaction)
        if (error !== NONE) return error === NOT_ENOUGH_REPLICAS ? COORDINATOR_NOT_AVAILABLE : error
        if (hasEnded || shard.state !== groups) continue
      }
      // Before TxnOffsetCommit version 5, the producer epoch does not fence delayed requests, so
      // they must be detected here.
      if (!admission.adds && this.lateRequests.rejects(shard.partition, `${producerId}`, context)) {
        return NOT_COORDINATOR
      }
      this.skipped.onCommit(groupId, () => groups.committed(groupId))
      return shard.perform<number | PartitionError[][]>(
        (state) => state.commitInTransaction(commit, request.topics, transaction),
        (error) => error,
      )
    }
    return COORDINATOR_NOT_AVAILABLE
  }

  async endTransaction(partition: number, marker: Marker): Promise<number> {
    return this.#runtime.shard(partition)?.endTransaction(marker) ?? NOT_COORDINATOR
  }

  #commit(context: RequestContext, request: OffsetCommitRequest) {
    const { groupId, memberId, groupInstanceId, retentionTimeMs } = request
    if (!fitsInRecord(groupId)) return INVALID_GROUP_ID
    const shard = this.#shardOf(groupId)
    if (shard === undefined) return NOT_COORDINATOR
    const generationId = request.generationIdOrMemberEpoch
    const admit = this.#admission.commit(context, groupId)
    const commit = { groupId, memberId, groupInstanceId, generationId, retentionTimeMs, admit }
    const { state } = shard
    if (state !== undefined) this.skipped.onCommit(groupId, () => state.committed(groupId))
    return shard.perform<number | PartitionError[][]>(
      (groups) => groups.commit(commit, request.topics, context.apiVersion),
      (error) => error,
    )
  }

  /** The handler has put the groups in `groups` and resolved topic IDs to names. */
  async offsetFetch(
    context: RequestContext,
    request: OffsetFetchRequest,
  ): Promise<OffsetFetchResponse> {
    // Our own client stops at deleted records, and only tools ask for all offsets (decision 58).
    const checksForLoss = context.software?.name === OWN_SOFTWARE
    const responses = request.groups.map((group) =>
      this.offsetsOf(group, request.requireStable, !checksForLoss && group.topics !== null),
    )
    const groups = await Promise.all(responses)
    return { topics: [], errorCode: NONE, groups }
  }

  async offsetsOf(
    group: OffsetFetchRequest['groups'][number],
    requireStable: boolean,
    mayReset = false,
  ): Promise<FetchedGroup> {
    const { groupId } = group
    const reject = (errorCode: number): FetchedGroup => ({ groupId, topics: [], errorCode })
    const shard = this.#shardOf(groupId)
    if (shard === undefined) return reject(NOT_COORDINATOR)
    let fetch: OffsetFetch | undefined
    let [movesStored, hasMembers] = [false, false]
    const fetched = await shard.read((groups) => {
      const error = groups.checkOffsetFetch(groupId, group.memberId, group.memberEpoch)
      if (error !== NONE) return reject(error)
      // A consumer that found no offset in a restored topic would reset its position.
      if (group.topics?.some(({ name }) => groups.cluster.topic(name)?.awaitsPositions)) {
        return reject(COORDINATOR_LOAD_IN_PROGRESS)
      }
      const isUnstable = (topic: string, partition: number) =>
        requireStable && groups.pending.has({ group: groupId, topic, partition })
      const missing: TopicPartition[] = []
      const isAdded = (topic: string, partition: number) => {
        const info = groups.readTopic(groupId, topic)
        if (info === undefined) return false
        if (groups.starts.onMissing(groupId, info, partition)) return true
        missing.push({ topic, partition })
        return false
      }
      fetch = new OffsetFetch(groups.cluster, isUnstable, isAdded)
      movesStored = mayReset && groups.cluster.groupSetting(groupId, EXPIRED_RESET) === 'earliest'
      hasMembers = (groups.get(groupId)?.members.size ?? 0) > 0
      const result = fetch.read(group, groups.committed(groupId))
      // The response does not wait for the leaders of these partitions.
      if (missing.length > 0) void groups.starts.measure(groupId, missing, this.#emptyOffsets)
      return result
    }, reject)
    const skips = await fetch?.skipDeletedRecords(this.#logStartOffsets, movesStored)
    if (hasMembers) this.skipped.add(groupId, skips ?? [])
    else this.skipped.offer(groupId, skips ?? [])
    return fetched
  }

  async describeGroups(
    _context: RequestContext,
    request: DescribeGroupsRequest,
  ): Promise<DescribeGroupsResponse> {
    return {
      groups: request.groups.map((groupId) => {
        const shard = this.#shardOf(groupId)
        const groups = shard?.state
        if (groups !== undefined) return describe(groups, groupId)
        return describeError(groupId, shard?.errorCode ?? NOT_COORDINATOR)
      }),
    }
  }

  async listGroups(
    { apiVersion }: RequestContext,
    request: ListGroupsRequest,
    mayDescribe: (groupId: string) => boolean,
  ): Promise<ListGroupsResponse> {
    const filter = new GroupFilter(request.statesFilter, request.typesFilter)
    const states = [...this.#runtime.shards()].flatMap(({ state }) => state ?? [])
    const { listingError } = this.#runtime
    if (listingError !== NONE) return { errorCode: listingError, groups: [] }
    const groups = groupListing(apiVersion)
    const slices = new Slices(this.#clock)
    for (const state of states) {
      await slices.each(state.all(), (group) => {
        if (filter.passes(group) && mayDescribe(group.groupId)) groups.push(list(group))
      })
    }
    return { errorCode: NONE, groups: groups.finish() }
  }

  async deleteGroups(
    _context: RequestContext,
    request: DeleteGroupsRequest,
  ): Promise<DeleteGroupsResponse> {
    const results = [...new Set(request.groupsNames)].map(async (groupId) => {
      return { groupId, errorCode: await this.#deleteGroup(groupId) }
    })
    return { results: await Promise.all(results) }
  }

  async #deleteGroup(groupId: string): Promise<number> {
    const shard = this.#shardOf(groupId)
    if (shard === undefined) return NOT_COORDINATOR
    const isShare = shard.state?.get(groupId)?.kind === 'share'
    const errorCode = isShare ? await this.share.prepareDeletion(shard, groupId) : NONE
    return errorCode || shard.perform((groups) => groups.deleteGroup(groupId), Number)
  }

  async offsetDelete(
    _context: RequestContext,
    request: OffsetDeleteRequest,
  ): Promise<OffsetDeleteResponse> {
    const fail = (errorCode: number): OffsetDeleteResponse => ({ errorCode, topics: [] })
    const { groupId } = request
    if (groupId === '') return fail(INVALID_GROUP_ID)
    const shard = this.#shardOf(groupId)
    if (shard === undefined) return fail(NOT_COORDINATOR)
    const topics = request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => partitionIndex),
    }))
    const errors = await shard.perform<number | PartitionError[][]>(
      (groups) => groups.deleteOffsets(groupId, topics),
      (error) => error,
    )
    if (typeof errors === 'number') return fail(errors)
    return {
      errorCode: NONE,
      topics: topics.map(({ name }, i) => ({ name, partitions: errors[i]! })),
    }
  }

  /** The handler has put the keys in `coordinatorKeys`. */
  findCoordinator(
    { listener }: RequestContext,
    { keyType, coordinatorKeys }: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse> {
    assert(keyType === GROUP_KEY, 'the handler must reject other key types')
    return findCoordinators(this.#stateTopic, coordinatorKeys, listener)
  }
}

/** Implements `ProgressOf` from the producer's last transaction marker and its pending offsets. */
function progressOf(producerId: number, groups: Groups, log: CoordinatorLog): string | undefined {
  const markerOffset = log.lastMarkerOffset?.(producerId) ?? -1
  const pending = groups.pending.summaryOf(producerId)
  return markerOffset === -1 && pending === '' ? undefined : `${markerOffset} ${pending}`
}

/** From this JoinGroup version, the protocol name may be null. */
const NULL_PROTOCOL_SINCE = 7

function shapeJoin(response: JoinGroupResponse, apiVersion: number): JoinGroupResponse {
  if (response.protocolName !== null || apiVersion >= NULL_PROTOCOL_SINCE) return response
  return { ...response, protocolName: '' }
}
