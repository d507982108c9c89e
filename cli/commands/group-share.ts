/** The parts of `odradek group` that are specific to share groups. */

import { type Cluster, check } from '../../client/cluster.ts'
import { shareGroupDescribe } from '../../kafka/api/77-share-group-describe.ts'
import { describeShareGroupOffsets } from '../../kafka/api/90-describe-share-group-offsets.ts'
import { alterShareGroupOffsets } from '../../kafka/api/91-alter-share-group-offsets.ts'
import type { DescribedShareGroup } from '../../kafka/share-ports.ts'
import { GROUP_ID_NOT_FOUND, UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import { coordinatorOf } from '../client/coordinator.ts'
import { type Format, print, printRows, printStatus } from '../output.ts'

/** Returns undefined if there is no share group with this name. */
export async function findShareGroup(cluster: Cluster, name: string) {
  const coordinator = await coordinatorOf(cluster, name)
  if (!coordinator.knows(shareGroupDescribe.key)) return undefined
  const request = { groupIds: [name], includeAuthorizedOperations: false }
  const response = await coordinator.request(shareGroupDescribe, request, cluster.options.timeoutMs)
  const group = response.groups[0]!
  if (group.errorCode === GROUP_ID_NOT_FOUND || group.errorCode === UNSUPPORTED_VERSION)
    return undefined
  check(group.errorCode, name)
  return group
}

/** Returns the start offset and lag of each partition. Either is -1 if it is not known. */
export async function startOffsets(cluster: Cluster, name: string) {
  const coordinator = await coordinatorOf(cluster, name)
  const request = { groups: [{ groupId: name, topics: null }] }
  const { timeoutMs } = cluster.options
  const group = (await coordinator.request(describeShareGroupOffsets, request, timeoutMs))
    .groups[0]!
  check(group.errorCode, name)
  const rows = group.topics.flatMap(({ topicName: topic, partitions }) =>
    partitions.map(({ partitionIndex: partition, startOffset, lag, errorCode }) => {
      check(errorCode, `${topic}:${partition}`)
      return { topic, partition, startOffset, lag }
    }),
  )
  return rows.sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition)
}

/** Prints a share group. Returns false, and prints nothing, for any other group. */
export async function describeShareGroup(
  cluster: Cluster,
  name: string,
  format: Format,
  listsMembers: boolean,
) {
  const group = await findShareGroup(cluster, name)
  if (group === undefined) return false
  if (listsMembers) {
    printMembers(group.members, format)
    return true
  }
  const offsets = (await startOffsets(cluster, name)).map((row) => {
    const assigned = group.members.filter(({ assignment }) =>
      assignment.topicPartitions.some(({ topicName, partitions }) => {
        return topicName === row.topic && partitions.includes(row.partition)
      }),
    )
    return { ...row, members: assigned.length }
  })
  const members = group.members.map(({ memberId, clientId, clientHost }) => {
    return { memberId, clientId, clientHost }
  })
  if (format === 'json' || format === 'ndjson') {
    const described = { name, type: 'share', state: group.groupState, members, offsets }
    print(JSON.stringify(described, null, format === 'json' ? 2 : undefined))
    return true
  }
  printStatus(`share group ${name}  state ${group.groupState}  members ${members.length}`)
  printRows(
    offsets,
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITION', value: (row) => row.partition },
      { title: 'START', value: (row) => (row.startOffset < 0 ? '-' : row.startOffset) },
      { title: 'LAG', value: (row) => (row.lag < 0 ? '-' : row.lag) },
      { title: 'MEMBERS', value: (row) => row.members },
    ],
    format,
  )
  return true
}

function printMembers(members: DescribedShareGroup['members'], format: Format): void {
  const rows = members.map(({ memberId, clientId, clientHost, memberEpoch: epoch, assignment }) => {
    const partitions = assignment.topicPartitions.flatMap((topic) => topic.partitions).length
    return { memberId, clientId, clientHost, epoch, partitions }
  })
  printRows(
    rows,
    [
      { title: 'MEMBER', value: (row) => row.memberId },
      { title: 'CLIENT', value: (row) => row.clientId },
      { title: 'HOST', value: (row) => row.clientHost },
      { title: 'EPOCH', value: (row) => row.epoch },
      { title: 'PARTITIONS', value: (row) => row.partitions },
    ],
    format,
  )
}

export async function resetStartOffsets(
  cluster: Cluster,
  name: string,
  rows: readonly { topic: string; partition: number; next: number }[],
): Promise<void> {
  const topics = [...new Set(rows.map(({ topic }) => topic))].map((topicName) => ({
    topicName,
    partitions: rows
      .filter(({ topic }) => topic === topicName)
      .map(({ partition, next }) => ({ partitionIndex: partition, startOffset: next })),
  }))
  const coordinator = await coordinatorOf(cluster, name)
  const { timeoutMs } = cluster.options
  const response = await coordinator.request(
    alterShareGroupOffsets,
    { groupId: name, topics },
    timeoutMs,
  )
  check(response.errorCode, response.errorMessage ?? name)
  for (const { topicName, partitions } of response.responses) {
    for (const one of partitions) check(one.errorCode, `${topicName}:${one.partitionIndex}`)
  }
}
