/**
 * The control plane of the broker port, split by subject. One method per API: requests and answers
 * are wire messages of the latest shape, whatever version the client speaks (handlers translate),
 * so that an implementation can also pass them on to another node. Arrays of a request may be lazy
 * (wire/lazy-array.ts) and its bytes are views of the frame: copy what is kept.
 *
 * What the controller decides may reject with Unavailable (unavailable.ts): no controller answers.
 */
import type { Subject } from '../security/authorizer.ts'
import type { ScramMechanism } from '../security/mechanisms.ts'
import type { ScramCredential } from '../security/scram.ts'
import type { Infer, Struct, Written } from '../wire/schema.ts'
import type { OffsetCommitRequest, OffsetCommitResponse } from './api/08-offset-commit.ts'
import type { OffsetFetchRequest, OffsetFetchResponse } from './api/09-offset-fetch.ts'
import type { FindCoordinatorRequest, FindCoordinatorResponse } from './api/10-find-coordinator.ts'
import type { JoinGroupRequest, JoinGroupResponse } from './api/11-join-group.ts'
import type { HeartbeatRequest, HeartbeatResponse } from './api/12-heartbeat.ts'
import type { LeaveGroupRequest, LeaveGroupResponse } from './api/13-leave-group.ts'
import type { SyncGroupRequest, SyncGroupResponse } from './api/14-sync-group.ts'
import type { DescribeGroupsRequest, DescribeGroupsResponse } from './api/15-describe-groups.ts'
import type { ListGroupsRequest, ListGroupsResponse } from './api/16-list-groups.ts'
import type { DeleteRecordsRequest, DeleteRecordsResponse } from './api/21-delete-records.ts'
import type { InitProducerIdRequest, InitProducerIdResponse } from './api/22-init-producer-id.ts'
import type { AddedTransaction } from './api/24-add-partitions-to-txn.ts'
import type { AddOffsetsToTxnRequest } from './api/25-add-offsets-to-txn.ts'
import type { EndTxnRequest, EndTxnResponse } from './api/26-end-txn.ts'
import type { WriteTxnMarkersRequest, WriteTxnMarkersResponse } from './api/27-write-txn-markers.ts'
import type { TxnOffsetCommitRequest, TxnOffsetCommitResponse } from './api/28-txn-offset-commit.ts'
import type { DescribeAclsRequest, DescribeAclsResponse } from './api/29-describe-acls.ts'
import type { DescribeConfigsRequest, DescribeConfigsResponse } from './api/32-describe-configs.ts'
import type { DescribeLogDirsRequest, DescribeLogDirsResponse } from './api/35-describe-log-dirs.ts'
import type { DescribedToken } from './api/41-describe-delegation-token.ts'
import type { DeleteGroupsRequest, DeleteGroupsResponse } from './api/42-delete-groups.ts'
import type { OffsetDeleteRequest, OffsetDeleteResponse } from './api/47-offset-delete.ts'
import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from './api/48-describe-client-quotas.ts'
import type {
  DescribeUsersRequest,
  DescribeUsersResponse,
} from './api/50-describe-user-scram-credentials.ts'
import type {
  DescribeProducersRequest,
  DescribeProducersResponse,
} from './api/61-describe-producers.ts'
import type {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from './api/65-describe-transactions.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from './api/66-list-transactions.ts'
import type {
  ListConfigResourcesRequest,
  ListConfigResourcesResponse,
} from './api/74-list-config-resources.ts'
import type { Api, RequestContext } from './api/define.ts'
import type { NodeEndpoint } from './broker.ts'

/** Feature levels, as ApiVersions shows them. */
export interface Features {
  readonly supported: readonly FeatureRange[]
  readonly finalized: readonly { readonly name: string; readonly level: number }[]
  /** Offset in the metadata log of the last change; -1 unknown. */
  readonly finalizedEpoch: number
}

export interface FeatureRange {
  readonly name: string
  readonly minVersion: number
  readonly maxVersion: number
}

/** A registered broker. */
export interface BrokerDescription extends NodeEndpoint {
  readonly isFenced: boolean
}

/** The problems that one node observes; see `node/health/findings.ts`. */
export interface NodeHealth {
  /** Includes the findings that are not listed. */
  readonly findingCount: number
  readonly findings: readonly {
    readonly kind: string
    readonly resource: string
    readonly durationMs: number
    readonly offsets: string
    readonly evidence: string
    readonly action: string
  }[]
}

/** The cluster as this node's metadata has it now. */
export interface ClusterPort {
  readonly nodeId: number
  readonly clusterId: string
  /** A broker that passes admin requests on to the controller; -1 when there is none. */
  readonly controllerId: number
  /** Registered brokers that have an endpoint on `listener`, fenced ones too, by node id. */
  brokers(listener: string): readonly BrokerDescription[]
  /** The other registered nodes, such as dedicated controllers. */
  nodesWithout?(listener: string): readonly { nodeId: number; isFenced: boolean }[]
  features(): Features
  health(): NodeHealth
  /** The directories of this node. A null `topics` means all. */
  describeLogDirs(
    context: RequestContext,
    request: DescribeLogDirsRequest,
  ): Promise<DescribeLogDirsResponse>
}

/** The client that asks the controller: passed on when another node answers. */
export type Caller = Pick<
  RequestContext,
  'principal' | 'clientId' | 'clientHost' | 'apiKey' | 'apiVersion'
>

/** The one door to the controller, wherever it is. */
export interface ControllerPort {
  /**
   * An API that the controller decides (`metadata/controller.ts` lists them), in the shape of its
   * latest version. Without `caller` a node asks for itself.
   */
  ask<Q extends Struct, S extends Struct>(
    api: Api<Q, S>,
    request: Infer<Q>,
    caller?: Caller,
  ): Promise<Written<S>>
}

export interface PartitionDescription {
  readonly index: number
  /** -1 none. */
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly offlineReplicas: readonly number[]
  readonly eligibleLeaderReplicas: readonly number[]
  readonly lastKnownEligibleLeaderReplicas: readonly number[]
}

export interface TopicDescription {
  readonly name: string
  readonly id: string
  readonly isInternal: boolean
  /** By index, without gaps. */
  readonly partitions: readonly PartitionDescription[]
}

export interface TopicsPort {
  /** `auto.create.topics.enable`. */
  isAutoCreating(): boolean
  /** Of all topics, sorted. */
  names(): readonly string[]
  describe(name: string): TopicDescription | undefined
  describeById(id: string): TopicDescription | undefined
  /**
   * Creates what does not exist with the broker's defaults, because a Metadata request names it.
   * For each name: 0 once this node's metadata has it, 17 (name), 38 (replication factor), ...
   */
  autoCreate(
    context: RequestContext,
    names: readonly string[],
  ): Promise<ReadonlyMap<string, number>>
  /** Offset -1 means the high watermark. */
  deleteRecords(
    context: RequestContext,
    request: DeleteRecordsRequest,
  ): Promise<DeleteRecordsResponse>
}

export interface ConfigsPort {
  /** Synonyms and documentation may be left out unless the request asks for them. */
  describeConfigs(
    context: RequestContext,
    request: DescribeConfigsRequest,
  ): Promise<DescribeConfigsResponse>
  /** Empty `resourceTypes` means all kinds. */
  listConfigResources(
    context: RequestContext,
    request: ListConfigResourcesRequest,
  ): Promise<ListConfigResourcesResponse>
}

export interface GroupsPort {
  /** Keys are in `coordinatorKeys`, of type GROUP (0). One entry of `coordinators` for each. */
  findCoordinator(
    context: RequestContext,
    request: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse>
  joinGroup(context: RequestContext, request: JoinGroupRequest): Promise<JoinGroupResponse>
  syncGroup(context: RequestContext, request: SyncGroupRequest): Promise<SyncGroupResponse>
  heartbeat(context: RequestContext, request: HeartbeatRequest): Promise<HeartbeatResponse>
  /** Members are in `members`, also the single one of old versions. */
  leaveGroup(context: RequestContext, request: LeaveGroupRequest): Promise<LeaveGroupResponse>
  /**
   * Topics and partitions exist, and have names (topic ids were translated). Offsets are >= -1 and
   * below 2^53 - 1.
   */
  offsetCommit(context: RequestContext, request: OffsetCommitRequest): Promise<OffsetCommitResponse>
  /** As `offsetCommit`; the offsets count when the transaction is committed. */
  txnOffsetCommit(
    context: RequestContext,
    request: Omit<TxnOffsetCommitRequest, 'topics'> & Pick<OffsetCommitRequest, 'topics'>,
  ): Promise<TxnOffsetCommitResponse>
  /** Groups are in `groups`, with topic names; null `topics`: all. Answers keep their order. */
  offsetFetch(context: RequestContext, request: OffsetFetchRequest): Promise<OffsetFetchResponse>
  offsetDelete(context: RequestContext, request: OffsetDeleteRequest): Promise<OffsetDeleteResponse>
  /** A group that does not exist: error 69 and state 'Dead', whatever the version. */
  describeGroups(
    context: RequestContext,
    request: DescribeGroupsRequest,
  ): Promise<DescribeGroupsResponse>
  /** Filters by state and type, without regard to case, where the request has filters. */
  listGroups(context: RequestContext, request: ListGroupsRequest): Promise<ListGroupsResponse>
  deleteGroups(context: RequestContext, request: DeleteGroupsRequest): Promise<DeleteGroupsResponse>
}

/** A producer that wants to write to a partition in its transaction. */
export interface Admission {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly topic: string
  readonly partition: number
  /** The partition is added where it takes no part yet (producers of version 2, KIP-890). */
  readonly adds: boolean
  /** Its client knows TRANSACTION_ABORTABLE without that. */
  readonly knowsAbortable?: boolean
}

/** Transactional ids whose coordinator this node is. */
export interface TransactionsPort {
  /**
   * For the leader of a partition: does it take part in the transaction? Asks the coordinator,
   * which may be another node. Resolves with the error for a Produce answer.
   */
  admit(admission: Admission): Promise<number>
  /**
   * Keys are in `coordinatorKeys`, of type TRANSACTION (1). One entry of `coordinators` for each.
   */
  findCoordinator(
    context: RequestContext,
    request: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse>
  initProducerId(
    context: RequestContext,
    request: InitProducerIdRequest & { readonly transactionalId: string },
  ): Promise<InitProducerIdResponse>
  /** Partitions exist. Kafka's error for all of them. */
  addPartitions(context: RequestContext, transaction: AddedTransaction): Promise<number>
  /** The offsets of a group take part. Kafka's error. */
  addOffsets(context: RequestContext, request: AddOffsetsToTxnRequest): Promise<number>
  endTxn(context: RequestContext, request: EndTxnRequest): Promise<EndTxnResponse>
  /** In partitions that this node leads. Answers keep the order. */
  writeMarkers(request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse>
  /** Of ids whose coordinator is this node; the others are told so. */
  describe(
    context: RequestContext,
    request: DescribeTransactionsRequest,
  ): Promise<DescribeTransactionsResponse>
  /** Those that this node coordinates. */
  list(context: RequestContext, request: ListTransactionsRequest): Promise<ListTransactionsResponse>
}

export interface ProducersPort {
  /** `transactionalId` is null. */
  initProducerId(
    context: RequestContext,
    request: InitProducerIdRequest,
  ): Promise<InitProducerIdResponse>
  describeProducers(
    context: RequestContext,
    request: DescribeProducersRequest,
  ): Promise<DescribeProducersResponse>
}

/** What clients may use, by this node's metadata. */
export interface QuotasPort {
  describe(request: DescribeQuotasRequest): DescribeQuotasResponse
}

/** What clients may do, by this node's metadata and settings. */
export interface RightsPort {
  /** Another number after each change: what was found before may not hold any more. */
  epoch(): number
  /** Kafka's codes of operation and kind of resource. */
  allows(subject: Subject, operation: number, resourceType: number, name: string): boolean
  /** For one resource of the kind at least. */
  allowsAny(subject: Subject, operation: number, resourceType: number): boolean
  /** The name of a topic. */
  topicOf(id: string): string | undefined
  hasTopic(name: string): boolean
  describe(request: DescribeAclsRequest): DescribeAclsResponse
}

export interface TokenOwner {
  /** The name of a user. */
  readonly owner: string
  readonly endsAtMs: number
  /** In base64 the password of the token. */
  readonly hmac: Buffer
}

/** Who may log in, by this node's metadata. */
export interface UsersPort {
  /** Undefined: there is no such user, or not for this mechanism. */
  credential(mechanism: ScramMechanism, user: string): ScramCredential | undefined
  /** As `ScramParts.secret`. */
  readonly secret: Buffer | undefined
  /** No `users`: all. */
  describe(request: DescribeUsersRequest): DescribeUsersResponse
  /** A delegation token by its id; undefined: there is none, or not any more. */
  token(id: string, nowMs: number): TokenOwner | undefined
  /** All delegation tokens, or Kafka's error: this cluster has none. */
  tokens(nowMs: number): readonly DescribedToken[] | number
}
