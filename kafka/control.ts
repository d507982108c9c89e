/**
 * The control plane of the broker interface, split by subject, with one method per API. Requests
 * and responses are wire messages of the latest version (handlers translate older ones), so an
 * implementation can forward them to another node. A request's arrays may be lazy
 * (base/wire/lazy-array.ts) and its bytes are views of the frame, so copy anything that you keep.
 *
 * Methods that need the controller reject with Unavailable if it does not respond.
 */
import type { ScramMechanism } from '../base/security/mechanisms.ts'
import type { SaltShape } from '../base/security/salt-shapes.ts'
import type { ScramCredential } from '../base/security/scram.ts'
import type {
  OffsetCommitRequest,
  OffsetCommitResponse,
} from '../base/wire/messages/08-offset-commit.ts'
import type {
  OffsetFetchRequest,
  OffsetFetchResponse,
} from '../base/wire/messages/09-offset-fetch.ts'
import type {
  FindCoordinatorRequest,
  FindCoordinatorResponse,
} from '../base/wire/messages/10-find-coordinator.ts'
import type { JoinGroupRequest, JoinGroupResponse } from '../base/wire/messages/11-join-group.ts'
import type { HeartbeatRequest, HeartbeatResponse } from '../base/wire/messages/12-heartbeat.ts'
import type { LeaveGroupRequest, LeaveGroupResponse } from '../base/wire/messages/13-leave-group.ts'
import type { SyncGroupRequest, SyncGroupResponse } from '../base/wire/messages/14-sync-group.ts'
import type {
  DescribeGroupsRequest,
  DescribeGroupsResponse,
} from '../base/wire/messages/15-describe-groups.ts'
import type { ListGroupsRequest, ListGroupsResponse } from '../base/wire/messages/16-list-groups.ts'
import type {
  DeleteRecordsRequest,
  DeleteRecordsResponse,
} from '../base/wire/messages/21-delete-records.ts'
import type {
  InitProducerIdRequest,
  InitProducerIdResponse,
} from '../base/wire/messages/22-init-producer-id.ts'
import type { AddedTransaction } from '../base/wire/messages/24-add-partitions-to-txn.ts'
import type { AddOffsetsToTxnRequest } from '../base/wire/messages/25-add-offsets-to-txn.ts'
import type { EndTxnRequest, EndTxnResponse } from '../base/wire/messages/26-end-txn.ts'
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '../base/wire/messages/27-write-txn-markers.ts'
import type {
  TxnOffsetCommitRequest,
  TxnOffsetCommitResponse,
} from '../base/wire/messages/28-txn-offset-commit.ts'
import type {
  DescribeAclsRequest,
  DescribeAclsResponse,
} from '../base/wire/messages/29-describe-acls.ts'
import type {
  DescribeConfigsRequest,
  DescribeConfigsResponse,
} from '../base/wire/messages/32-describe-configs.ts'
import type {
  DescribeLogDirsRequest,
  DescribeLogDirsResponse,
} from '../base/wire/messages/35-describe-log-dirs.ts'
import type { DescribedToken } from '../base/wire/messages/41-describe-delegation-token.ts'
import type {
  DeleteGroupsRequest,
  DeleteGroupsResponse,
} from '../base/wire/messages/42-delete-groups.ts'
import type {
  OffsetDeleteRequest,
  OffsetDeleteResponse,
} from '../base/wire/messages/47-offset-delete.ts'
import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from '../base/wire/messages/48-describe-client-quotas.ts'
import type {
  DescribeUsersRequest,
  DescribeUsersResponse,
} from '../base/wire/messages/50-describe-user-scram-credentials.ts'
import type {
  DescribeProducersRequest,
  DescribeProducersResponse,
} from '../base/wire/messages/61-describe-producers.ts'
import type {
  DescribeTransactionsRequest,
  DescribeTransactionsResponse,
} from '../base/wire/messages/65-describe-transactions.ts'
import type {
  ListTransactionsRequest,
  ListTransactionsResponse,
} from '../base/wire/messages/66-list-transactions.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../base/wire/messages/68-consumer-group-heartbeat.ts'
import type {
  ConsumerGroupDescribeRequest,
  ConsumerGroupDescribeResponse,
} from '../base/wire/messages/69-consumer-group-describe.ts'
import type {
  ListConfigResourcesRequest,
  ListConfigResourcesResponse,
} from '../base/wire/messages/74-list-config-resources.ts'
import type { Infer, Struct, Written } from '../base/wire/schema.ts'
import type { RequestContext } from './api/request-context.ts'
import type { ApiSpec } from './api/spec.ts'
import type { AclChecks } from './client-permissions.ts'
import type { NodeEndpoint } from './node-endpoint.ts'

/** Feature levels, as reported by ApiVersions. */
export interface Features {
  readonly supported: readonly FeatureRange[]
  readonly finalized: readonly { readonly name: string; readonly level: number }[]
  /** The metadata log offset of the last change, or -1 if unknown. */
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

/** The problems that one node observes; see `node/health/findings/finding.ts`. */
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
  readonly warnings?: readonly (Omit<NodeHealth['findings'][number], 'durationMs' | 'offsets'> & {
    readonly risk?: string | undefined
  })[]
}

/** The cluster according to this node's current metadata. */
/**
 * `cut-off`: this node has not reached a controller for longer than an election takes, but other
 * nodes may have one. `no-quorum`: the same, but no failed link can hide a controller.
 */
export type ControllerContact = 'current' | 'cut-off' | 'no-quorum'

export interface ClusterPort {
  /** Default: `current`. */
  contact?(): ControllerContact
  /** Whether this node cannot connect to another one that may be running. */
  isUnreachable?(nodeId: number): boolean
  readonly nodeId: number
  readonly clusterId: string
  /** A broker that forwards admin requests to the controller, or -1 if there is none. */
  readonly controllerId: number
  /** Registered brokers with an endpoint on `listener`, including fenced ones, sorted by ID. */
  brokers(listener: string): readonly BrokerDescription[]
  /** Waits for a live broker on `listener`, but only shortly after this node began to listen. */
  waitForLiveBroker(listener: string): Promise<void>
  /** The other registered nodes, such as dedicated controllers. */
  nodesWithout?(listener: string): readonly { nodeId: number; isFenced: boolean }[]
  /** Identifies the last forced recovery in this node's metadata. */
  readonly history?: string
  /** Whether this node has given up its partitions on request. */
  readonly isDrained?: boolean
  features(): Features
  /** Includes the state of the partitions that Metadata hides from this client. */
  health(mayDescribe: (topic: string) => boolean): Promise<NodeHealth>
  /** Starts moving a replica to another of this node's log directories. Returns an error code. */
  moveReplica(topic: string, index: number, directory: string): number
  /** Describes this node's log directories. A null `topics` means all topics. */
  describeLogDirs(
    context: RequestContext,
    request: DescribeLogDirsRequest,
  ): Promise<DescribeLogDirsResponse>
}

/** The client behind a controller request. It is forwarded along with the request. */
export type Caller = Pick<
  RequestContext,
  'principal' | 'clientId' | 'clientHost' | 'apiKey' | 'apiVersion'
>

/** The single entry point to the active controller, on whichever node it runs. */
export interface ControllerPort {
  /**
   * Sends a request of a controller API (listed in `kafka/metadata/controller/controller.ts`) in
   * its latest version. Without `caller`, the node makes the request on its own behalf.
   */
  ask<Q extends Struct, S extends Struct>(
    api: ApiSpec<Q, S>,
    request: Infer<Q>,
    caller?: Caller,
  ): Promise<Written<S>>
}

export interface PartitionDescription {
  readonly index: number
  /** -1 if there is no leader. */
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
  /** Ordered by index, without gaps. */
  readonly partitions: readonly PartitionDescription[]
}

export interface TopicsPort {
  /** `auto.create.topics.enable`. */
  isAutoCreating(): boolean
  /** Returns all topic names, sorted. */
  names(): readonly string[]
  describe(name: string): TopicDescription | undefined
  describeById(id: string): TopicDescription | undefined
  /**
   * Creates missing topics named in a Metadata request, using the broker's defaults. Returns an
   * error code for each name, which is 0 if this call created the topic.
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
  /** An empty `resourceTypes` means all types. */
  listConfigResources(
    context: RequestContext,
    request: ListConfigResourcesRequest,
  ): Promise<ListConfigResourcesResponse>
}

export interface GroupsPort {
  /** Returns one entry in `coordinators` for each group ID in `coordinatorKeys`. */
  findCoordinator(
    context: RequestContext,
    request: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse>
  joinGroup(context: RequestContext, request: JoinGroupRequest): Promise<JoinGroupResponse>
  syncGroup(context: RequestContext, request: SyncGroupRequest): Promise<SyncGroupResponse>
  heartbeat(context: RequestContext, request: HeartbeatRequest): Promise<HeartbeatResponse>
  /** `mayDescribe` tells which topics the client's regular expression may match. */
  consumerGroupHeartbeat(
    context: RequestContext,
    request: ConsumerGroupHeartbeatRequest,
    mayDescribe: (topic: string) => boolean,
  ): Promise<ConsumerGroupHeartbeatResponse>
  consumerGroupDescribe(
    context: RequestContext,
    request: ConsumerGroupDescribeRequest,
  ): Promise<ConsumerGroupDescribeResponse>
  /** Members are always in `members`, including the single member of older versions. */
  leaveGroup(context: RequestContext, request: LeaveGroupRequest): Promise<LeaveGroupResponse>
  /**
   * The handler has checked that the partitions exist, resolved topic IDs to names, and checked
   * that offsets are at least -1 and below 2^53 - 1.
   */
  offsetCommit(context: RequestContext, request: OffsetCommitRequest): Promise<OffsetCommitResponse>
  /** Like `offsetCommit`, but the offsets take effect when the transaction commits. */
  txnOffsetCommit(
    context: RequestContext,
    request: TxnOffsetCommitRequest,
  ): Promise<TxnOffsetCommitResponse>
  /** Takes `groups` with topic names (null `topics` means all), and responds in the same order. */
  offsetFetch(context: RequestContext, request: OffsetFetchRequest): Promise<OffsetFetchResponse>
  offsetDelete(context: RequestContext, request: OffsetDeleteRequest): Promise<OffsetDeleteResponse>
  /** An unknown group gets GROUP_ID_NOT_FOUND and the state 'Dead', regardless of the version. */
  describeGroups(
    context: RequestContext,
    request: DescribeGroupsRequest,
  ): Promise<DescribeGroupsResponse>
  /** Applies the request's state and type filters, ignoring case. */
  listGroups(
    context: RequestContext,
    request: ListGroupsRequest,
    mayDescribe: (groupId: string) => boolean,
  ): Promise<ListGroupsResponse>
  deleteGroups(context: RequestContext, request: DeleteGroupsRequest): Promise<DeleteGroupsResponse>
}

/** A producer's request to write to a partition within its transaction. */
export interface Admission {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
  readonly topic: string
  readonly partition: number
  /** Whether to add the partition (transaction version 2, KIP-890) instead of only verifying it. */
  readonly adds: boolean
  /** Whether the client supports TRANSACTION_ABORTABLE even though `adds` is false. */
  readonly knowsAbortable?: boolean
}

/** The transaction coordinator on this node. */
export interface TransactionsPort {
  /**
   * Checks for a partition leader that the partition is in the transaction. Asks the coordinator,
   * which may be on another node, and resolves to the error code for the Produce response.
   */
  admit(admission: Admission): Promise<number>
  /** Returns one entry in `coordinators` for each transactional ID in `coordinatorKeys`. */
  findCoordinator(
    context: RequestContext,
    request: FindCoordinatorRequest,
  ): Promise<FindCoordinatorResponse>
  initProducerId(
    context: RequestContext,
    request: InitProducerIdRequest & { readonly transactionalId: string },
  ): Promise<InitProducerIdResponse>
  /** The partitions must exist. Returns one error code for all of them. */
  addPartitions(context: RequestContext, transaction: AddedTransaction): Promise<number>
  /** Adds a group's offsets partition to the transaction. Returns a Kafka error code. */
  addOffsets(context: RequestContext, request: AddOffsetsToTxnRequest): Promise<number>
  endTxn(context: RequestContext, request: EndTxnRequest): Promise<EndTxnResponse>
  /** Writes markers to partitions that this node leads, and responds in request order. */
  writeMarkers(request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse>
  /** IDs that this node does not coordinate get NOT_COORDINATOR. */
  describe(
    context: RequestContext,
    request: DescribeTransactionsRequest,
  ): Promise<DescribeTransactionsResponse>
  /** Lists the transactions that this node coordinates. */
  list(
    context: RequestContext,
    request: ListTransactionsRequest,
    mayDescribe: (transactionalId: string) => boolean,
  ): Promise<ListTransactionsResponse>
}

export interface ProducersPort {
  /** For idempotent producers, whose `transactionalId` is null. */
  initProducerId(
    context: RequestContext,
    request: InitProducerIdRequest,
  ): Promise<InitProducerIdResponse>
  describeProducers(
    context: RequestContext,
    request: DescribeProducersRequest,
  ): Promise<DescribeProducersResponse>
}

/** Client quotas, from this node's metadata. */
export interface QuotasPort {
  describe(request: DescribeQuotasRequest): DescribeQuotasResponse
}

/** Authorization, based on the ACLs in this node's metadata and on its settings. */
export interface AuthorizerPort extends AclChecks {
  describe(request: DescribeAclsRequest): DescribeAclsResponse
}

export interface TokenOwner {
  /** The owner's user name. */
  readonly owner: string
  readonly endsAtMs: number
  /** The token's password is this HMAC in base64. */
  readonly hmac: Buffer
}

/** SASL credentials, from this node's metadata. */
export interface UsersPort {
  /** Returns undefined if the user has no credential for this mechanism. */
  credential(mechanism: ScramMechanism, user: string): ScramCredential | undefined
  /** See `ScramDeps.secret`. */
  readonly secret: Buffer | undefined
  /** See `ScramDeps.shapes`. */
  saltShapes?(mechanism: ScramMechanism): readonly SaltShape[]
  /** True if the credentials are encrypted with a key that this node does not have. */
  readonly lacksKey?: boolean
  /** Describes all users if the request names none. */
  describe(request: DescribeUsersRequest): DescribeUsersResponse
  /** Looks up a delegation token. Returns undefined if it does not exist or has expired. */
  token(id: string, nowMs: number): TokenOwner | undefined
  /** Returns all delegation tokens, or a Kafka error code if tokens are disabled. */
  tokens(nowMs: number): readonly DescribedToken[] | number
}
