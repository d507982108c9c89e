/** Describes a classic group or a consumer group (KIP-848) in one form. */

import { type Cluster, check } from '../../client/cluster.ts'
import type { BrokerConnection } from '../../client/connection.ts'
import { decodeAssignment } from '../../client/consumer-protocol.ts'
import { describeGroups } from '../../kafka/api/15-describe-groups.ts'
import { consumerGroupDescribe } from '../../kafka/api/69-consumer-group-describe.ts'
import { GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import { coordinatorOf } from './coordinator.ts'

export interface DescribedMember {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
  readonly instanceId: string | null
  readonly protocol: 'classic' | 'consumer'
  /** The partitions that the member owns, as `TOPIC:PARTITION`. */
  readonly assignment: readonly string[]
  /** The member epoch and the target assignment. Both are null in a classic group. */
  readonly epoch: number | null
  readonly target: readonly string[] | null
}

export interface DescribedGroup {
  readonly type: 'classic' | 'consumer'
  readonly state: string
  readonly assignor: string
  /** The group epoch, or null for a classic group. */
  readonly epoch: number | null
  readonly members: readonly DescribedMember[]
}

/** The `memberType` of a member that uses the classic protocol (KIP-1099). */
const CLASSIC_MEMBER = 0

/** Throws KafkaError. */
export async function describeGroup(cluster: Cluster, name: string): Promise<DescribedGroup> {
  const coordinator = await coordinatorOf(cluster, name)
  const { timeoutMs } = cluster.options
  const request = { groups: [name], includeAuthorizedOperations: false }
  const found = (await coordinator.request(describeGroups, request, timeoutMs)).groups[0]!
  // DescribeGroups reports the groups of every other type as missing.
  if (found.errorCode === GROUP_ID_NOT_FOUND || found.groupState === 'Dead') {
    const group = await describeConsumerGroup(coordinator, name, timeoutMs)
    if (group !== undefined) return group
  }
  check(found.errorCode, found.errorMessage ?? name)
  const members = [...found.members].map((member): DescribedMember => {
    const { memberId, clientId, clientHost, groupInstanceId: instanceId } = member
    const assigned =
      found.protocolType === 'consumer'
        ? decodeAssignment(Buffer.from(member.memberAssignment))
        : []
    const assignment = assigned.map(({ topic, partition }) => `${topic}:${partition}`)
    const identity = { memberId, clientId, clientHost, instanceId }
    return { ...identity, protocol: 'classic', assignment, epoch: null, target: null }
  })
  const { groupState: state, protocolData: assignor } = found
  return { type: 'classic', state, assignor, epoch: null, members }
}

async function describeConsumerGroup(
  coordinator: BrokerConnection,
  name: string,
  timeoutMs: number,
): Promise<DescribedGroup | undefined> {
  if (!coordinator.knows(consumerGroupDescribe.key)) return undefined
  const request = { groupIds: [name], includeAuthorizedOperations: false }
  const found = (await coordinator.request(consumerGroupDescribe, request, timeoutMs)).groups[0]!
  if (found.errorCode === GROUP_ID_NOT_FOUND || found.errorCode === UNSUPPORTED_VERSION) {
    return undefined
  }
  check(found.errorCode, found.errorMessage ?? name)
  const members = [...found.members].map((member): DescribedMember => {
    const { memberId, clientId, clientHost, instanceId, memberEpoch: epoch } = member
    const [assignment, target] = [member.assignment, member.targetAssignment].map((one) =>
      one.topicPartitions.flatMap(({ topicName, partitions }) =>
        partitions.map((partition) => `${topicName}:${partition}`),
      ),
    ) as [string[], string[]]
    const protocol = member.memberType === CLASSIC_MEMBER ? 'classic' : 'consumer'
    return { memberId, clientId, clientHost, instanceId, protocol, assignment, epoch, target }
  })
  const { groupState: state, assignorName: assignor, groupEpoch: epoch } = found
  return { type: 'consumer', state, assignor, epoch, members }
}
