/**
 * The part of the broker interface that serves share groups (KIP-932). A method returns a Failure
 * if the whole request fails, and the handler converts it to the API's error response.
 */
import { UNSUPPORTED_VERSION } from '../base/wire/errors.ts'
import type {
  ShareGroupHeartbeatRequest,
  ShareGroupHeartbeatResponse,
} from '../base/wire/messages/76-share-group-heartbeat.ts'
import type { ShareGroupDescribeResponse } from '../base/wire/messages/77-share-group-describe.ts'
import type { ShareFetchRequest, ShareFetchResponse } from '../base/wire/messages/78-share-fetch.ts'
import type {
  ShareAcknowledgeRequest,
  ShareAcknowledgeResponse,
} from '../base/wire/messages/79-share-acknowledge.ts'
import type {
  DescribeShareGroupOffsetsRequest,
  DescribeShareGroupOffsetsResponse,
} from '../base/wire/messages/90-describe-share-group-offsets.ts'
import type {
  AlterShareGroupOffsetsRequest,
  AlterShareGroupOffsetsResponse,
} from '../base/wire/messages/91-alter-share-group-offsets.ts'
import type {
  DeleteShareGroupOffsetsRequest,
  DeleteShareGroupOffsetsResponse,
} from '../base/wire/messages/92-delete-share-group-offsets.ts'
import type { QueueJobsRequest, QueueJobsResponse } from '../base/wire/messages/1000-queue-jobs.ts'
import type { RequestContext } from './api/request-context.ts'
import type { Failure } from './api/spec.ts'
import type { ClientPermissions } from './client-permissions.ts'

export type DescribedShareGroup = ShareGroupDescribeResponse['groups'][number]
export type ShareOffsetsQuery = DescribeShareGroupOffsetsRequest['groups'][number]

/** Membership and offsets, on the group's coordinator. */
export interface ShareGroupsPort {
  /** False until the feature `share.version` is finalized. No other method may be called then. */
  readonly isEnabled: boolean
  heartbeat(
    context: RequestContext,
    request: ShareGroupHeartbeatRequest,
  ): Promise<ShareGroupHeartbeatResponse | Failure>
  describe(groupId: string): Promise<DescribedShareGroup | Failure>
  describeOffsets(
    query: ShareOffsetsQuery,
  ): Promise<DescribeShareGroupOffsetsResponse['groups'][number]['topics'] | Failure>
  alterOffsets(
    request: AlterShareGroupOffsetsRequest,
    context: RequestContext,
  ): Promise<AlterShareGroupOffsetsResponse | Failure>
  deleteOffsets(
    request: DeleteShareGroupOffsetsRequest,
  ): Promise<DeleteShareGroupOffsetsResponse | Failure>
}

/** What a client may fetch. A session also covers topics that the current request does not name. */
export interface ShareReader {
  mayRead(topicId: string): boolean
  /** The largest response that the client's quota allows. */
  readonly bytesMax: number
}

export interface Member {
  readonly groupId: string | null
  readonly memberId: string | null
}

/** Delivery, on the partitions' leader. The handler has validated the group and member IDs. */
export interface ShareFetchesPort {
  fetch(
    context: RequestContext,
    request: ShareFetchRequest,
    reader: ShareReader,
  ): Promise<ShareFetchResponse | Failure>
  acknowledge(
    context: RequestContext,
    request: ShareAcknowledgeRequest,
    reader: ShareReader,
  ): Promise<ShareAcknowledgeResponse | Failure>
  /** Lets the locks of a member that keeps them outlast `extraMs` of throttling. */
  extendLocks(member: Member, extraMs: number): void
}

/** Delayed jobs, job IDs and schedules, on the partition's leader. */
export interface QueuesPort {
  perform(
    request: QueueJobsRequest,
    permissions: ClientPermissions,
  ): Promise<QueueJobsResponse | Failure>
}

export function isFailure(result: object): result is Failure {
  return 'message' in result
}

export const SHARE_GROUPS_DISABLED: Failure = {
  errorCode: UNSUPPORTED_VERSION,
  message:
    'Share groups are disabled because the feature share.version is 0. Upgrade all nodes, then ' +
    'run `odradek cluster finalize`.',
}
