/** Routes ConsumerGroupHeartbeat and ConsumerGroupDescribe to the shards of their groups. */
import type { Random } from '../../../../base/random.ts'
import {
  GROUP_ID_NOT_FOUND,
  INVALID_GROUP_ID,
  INVALID_REGULAR_EXPRESSION,
  NONE,
  NOT_COORDINATOR,
} from '../../../../base/wire/errors.ts'
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type { ConsumerGroupDescribeResponse } from '../../../../base/wire/messages/69-consumer-group-describe.ts'
import type { RequestContext } from '../../../api/define.ts'
import type { Shard } from '../../shard.ts'
import { type AdmitMember, TOPIC_BYTES } from '../group-sizes.ts'
import type { Groups } from '../groups.ts'
import { clientOf, type GroupOptions } from '../options.ts'
import type { GroupRecord } from '../records.ts'
import { withNames } from './consumer-group.ts'
import { heartbeatError } from './heartbeat.ts'
import { validate } from './heartbeat-request.ts'
import type { Patterns } from './patterns.ts'
import { JOIN_EPOCH } from './reconcile.ts'

type Described = ConsumerGroupDescribeResponse['groups'][number]

export interface ConsumerApisDeps {
  readonly random: Random
  readonly options: GroupOptions
  readonly patterns: Patterns
  readonly admitMember: AdmitMember
  shardOf(groupId: string): Shard<Groups, GroupRecord> | undefined
}

/** The values of `memberType` (KIP-1099). */
const CLASSIC_MEMBER = 0
const CONSUMER_MEMBER = 1
/** An error message quotes at most this much of a regular expression. */
const QUOTED_MAX = 200

export class ConsumerApis {
  readonly #deps: ConsumerApisDeps

  constructor(deps: ConsumerApisDeps) {
    this.#deps = deps
  }

  async heartbeat(
    context: RequestContext,
    request: ConsumerGroupHeartbeatRequest,
    mayDescribe: (topic: string) => boolean,
  ): Promise<ConsumerGroupHeartbeatResponse> {
    const { options, patterns, random, shardOf } = this.#deps
    const failure = validate(request, context.apiVersion, options.consumer.assignors)
    if (failure !== undefined) return heartbeatError(failure.errorCode, failure.message)
    const shard = shardOf(request.groupId)
    if (shard === undefined) return heartbeatError(NOT_COORDINATOR)
    const regex = request.subscribedTopicRegex
    if (regex && patterns.cached(regex) === undefined) {
      const problem = await patterns.compile(regex)
      if (typeof problem === 'string') {
        const message = `The subscription pattern ${regex.slice(0, QUOTED_MAX)} ${problem}.`
        return heartbeatError(INVALID_REGULAR_EXPRESSION, message)
      }
    }
    if (request.memberEpoch === JOIN_EPOCH) {
      const bytes = (request.subscribedTopicNames?.length ?? 0) * TOPIC_BYTES
      const rejection = this.#deps.admitMember(context, request.groupId, bytes)
      if (rejection !== undefined) return heartbeatError(rejection.errorCode, rejection.message)
    }
    const memberId = request.memberId || random.bytes(16).toString('base64url')
    const viewer = { identity: `${context.clientHost} ${context.principal}`, mayDescribe }
    return shard.perform(
      ({ consumer }) =>
        consumer.heartbeats.handle({ ...request, memberId }, clientOf(context), viewer),
      heartbeatError,
    )
  }

  describe(groupId: string): Described | Promise<Described> {
    const reject = (errorCode: number) => describeError(groupId, errorCode)
    if (groupId === '') return reject(INVALID_GROUP_ID)
    const shard = this.#deps.shardOf(groupId)
    return shard?.read((groups) => describe(groups, groupId), reject) ?? reject(NOT_COORDINATOR)
  }
}

function describeError(groupId: string, errorCode: number): Described {
  const state = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '' }
  return { errorCode, groupId, ...state, members: [] }
}

function describe(groups: Groups, groupId: string): Described {
  const group = groups.consumer.get(groupId)
  if (group === undefined) {
    const problem = groups.get(groupId) === undefined ? 'not found' : 'is not a consumer group'
    const errorMessage = `Group ${groupId} ${problem}.`
    return { ...describeError(groupId, GROUP_ID_NOT_FOUND), errorMessage }
  }
  const members = Array.from(group.members, ([memberId, member]) => {
    const { epoch } = group.assignmentOf(memberId)
    return {
      memberId,
      instanceId: member.instanceId,
      rackId: member.rackId,
      memberEpoch: epoch,
      clientId: member.clientId,
      clientHost: member.clientHost,
      subscribedTopicNames: member.subscribedTopicNames,
      subscribedTopicRegex: member.subscribedTopicRegex,
      assignment: { topicPartitions: withNames(group.ownedBy(memberId), groups.cluster) },
      targetAssignment: { topicPartitions: withNames(group.targetOf(memberId), groups.cluster) },
      memberType: member.classicMemberMetadata === null ? CONSUMER_MEMBER : CLASSIC_MEMBER,
    }
  })
  return {
    errorCode: NONE,
    groupId,
    groupState: group.state,
    groupEpoch: group.epoch,
    assignmentEpoch: group.targetEpoch,
    assignorName: group.assignor,
    members,
  }
}
