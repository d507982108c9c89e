/** Lists, describes and deletes groups. All functions throw KafkaError or ClientError. */

import { GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION } from '../../../base/wire/errors.ts'
import { describeGroups } from '../../../base/wire/messages/15-describe-groups.ts'
import { listGroups } from '../../../base/wire/messages/16-list-groups.ts'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { offsetDelete } from '../../../base/wire/messages/47-offset-delete.ts'
import { consumerGroupDescribe } from '../../../base/wire/messages/69-consumer-group-describe.ts'
import { shareGroupDescribe } from '../../../base/wire/messages/77-share-group-describe.ts'
import { type Assigned, decodeAssignment } from '../assignor.ts'
import { ClientError, hasCode } from '../errors.ts'
import { type AdminRequests, ask, askOnce, ifMissing, succeeded } from './requests.ts'
import type { GroupDescription, GroupListing } from './types.ts'

type Topics = readonly { readonly topicName: string; readonly partitions: readonly number[] }[]

/** The `memberType` of a member that uses the classic protocol (KIP-1099). */
const CLASSIC_MEMBER = 0

/** Returns the groups that one node coordinates. It makes one attempt. */
export async function groupsOfNode(requests: AdminRequests, nodeId: number) {
  const body = { statesFilter: [], typesFilter: [] }
  const response = await requests.send({ to: { nodeId }, api: listGroups, body })
  return [...succeeded(response, `groups of node ${nodeId}`).groups].map((one) => {
    const listing: GroupListing = {
      name: one.groupId,
      type: one.groupType || 'classic',
      state: one.groupState,
    }
    return { listing, protocolType: one.protocolType }
  })
}

/** Describes a classic, consumer or share group in one form. */
export async function describeGroup(
  requests: AdminRequests,
  name: string,
): Promise<GroupDescription> {
  const body = { groups: [name], includeAuthorizedOperations: false }
  const classic = await ask(
    requests,
    { to: { group: name }, api: describeGroups, body },
    ({ groups }) => {
      return groups[0]?.errorCode === GROUP_ID_NOT_FOUND
        ? groups[0]
        : succeeded(groups[0], `group ${name}`)
    },
  )
  // DescribeGroups reports the groups of every other type as missing.
  if (classic.errorCode === GROUP_ID_NOT_FOUND || classic.groupState === 'Dead') {
    const other =
      (await findConsumerGroup(requests, name)) ?? (await findShareGroup(requests, name))
    if (other !== undefined) return other
    succeeded({ errorCode: GROUP_ID_NOT_FOUND }, `group ${name} does not exist`)
  }
  const members = [...classic.members].map((member) => {
    const { memberId, clientId, clientHost, groupInstanceId: instanceId } = member
    const isConsumer = classic.protocolType === 'consumer'
    const assignment = isConsumer ? decodeAssignment(Buffer.from(member.memberAssignment)) : []
    const identity = { memberId, clientId, clientHost, instanceId }
    return { ...identity, protocol: 'classic' as const, assignment, epoch: null, target: null }
  })
  const { groupState: state, protocolData: assignor } = classic
  return { name, type: 'classic', state, assignor, epoch: null, members }
}

function findConsumerGroup(
  requests: AdminRequests,
  name: string,
): Promise<GroupDescription | undefined> {
  const body = { groupIds: [name], includeAuthorizedOperations: false }
  return ask(
    requests,
    { to: { group: name }, api: consumerGroupDescribe, body },
    ({ groups }): GroupDescription => {
      const {
        groupState: state,
        assignorName: assignor,
        groupEpoch: epoch,
        members,
      } = succeeded(groups[0], `group ${name}`)
      const described = [...members].map((member) => {
        const { memberId, clientId, clientHost, instanceId } = member
        const protocol =
          member.memberType === CLASSIC_MEMBER ? ('classic' as const) : ('consumer' as const)
        const assignment = placesOf(member.assignment.topicPartitions)
        const target = placesOf(member.targetAssignment.topicPartitions)
        return {
          memberId,
          clientId,
          clientHost,
          instanceId,
          protocol,
          assignment,
          epoch: member.memberEpoch,
          target,
        }
      })
      return { name, type: 'consumer', state, assignor, epoch, members: described }
    },
  ).catch(unlessMissing)
}

/** Returns undefined if there is no share group with this name. */
export async function findShareGroup(
  requests: AdminRequests,
  name: string,
): Promise<GroupDescription | undefined> {
  const group = await readShareGroup(requests, name)
  if (group === undefined) return undefined
  const members = [...group.members].map((member) => {
    const { memberId, clientId, clientHost, memberEpoch: epoch } = member
    const assignment = placesOf(member.assignment.topicPartitions)
    const identity = { memberId, clientId, clientHost, instanceId: null }
    return { ...identity, protocol: 'share' as const, assignment, epoch, target: null }
  })
  const { groupState: state, assignorName: assignor, groupEpoch: epoch } = group
  return { name, type: 'share', state, assignor, epoch, members }
}

/** Like `findShareGroup`, but returns the broker's response, which has the subscriptions. */
export function readShareGroup(requests: AdminRequests, name: string) {
  const body = { groupIds: [name], includeAuthorizedOperations: false }
  const request = { to: { group: name }, api: shareGroupDescribe, body }
  return ask(requests, request, ({ groups }) => succeeded(groups[0], `group ${name}`)).catch(
    unlessMissing,
  )
}

export async function deleteGroup(requests: AdminRequests, name: string): Promise<void> {
  const body = { groupsNames: [name] }
  await askOnce(
    requests,
    { to: { group: name }, api: deleteGroups, body },
    ({ results }) => void succeeded(results[0], `group ${name}`),
    ifMissing(GROUP_ID_NOT_FOUND),
  )
}

/** Deletes a group's offsets of a topic to which no member subscribes. */
export function deleteOffsets(
  requests: AdminRequests,
  group: string,
  topic: string,
  partitionCount: number,
): Promise<void> {
  const partitions = Array.from({ length: partitionCount }, (_, at) => ({ partitionIndex: at }))
  const body = { groupId: group, topics: [{ name: topic, partitions }] }
  return ask(requests, { to: { group }, api: offsetDelete, body }, (response) => {
    for (const result of succeeded(response, `group ${group}`).topics)
      for (const one of result.partitions) succeeded(one, `topic ${topic} of group ${group}`)
  })
}

/** A broker that lacks a type of group has no group of that type. */
function unlessMissing(error: unknown): undefined {
  const isUnsupported = error instanceof ClientError && error.code === 'unsupported'
  if (isUnsupported || hasCode(error, [GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION])) return undefined
  throw error
}

function placesOf(topics: Topics): Assigned[] {
  return topics.flatMap(({ topicName: topic, partitions }) =>
    partitions.map((partition) => ({ topic, partition })),
  )
}
