/** The parts of `odradek group` that are specific to share groups. */

import { shareOffsets } from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { GroupDescription } from '../../../libraries/client/admin/types.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { isAmong } from '../../../libraries/client/group/membership.ts'
import { type Format, print, printRows, printStatus } from '../../output.ts'

export async function printShareGroup(
  cluster: Cluster,
  group: GroupDescription,
  format: Format,
  listsMembers: boolean,
): Promise<void> {
  const { name } = group
  if (listsMembers) {
    printMembers(group.members, format)
    return
  }
  const offsets = (await shareOffsets(remoteRequests(cluster), name)).map((row) => {
    const assigned = group.members.filter(({ assignment }) => isAmong(assignment, row))
    return { ...row, members: assigned.length }
  })
  const members = group.members.map(({ memberId, clientId, clientHost }) => {
    return { memberId, clientId, clientHost }
  })
  if (format === 'json' || format === 'ndjson') {
    const described = { name, type: 'share', state: group.state, members, offsets }
    print(JSON.stringify(described, null, format === 'json' ? 2 : undefined))
    return
  }
  printStatus(`share group ${name}  state ${group.state}  members ${members.length}`)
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
}

function printMembers(members: GroupDescription['members'], format: Format): void {
  const rows = members.map(({ memberId, clientId, clientHost, epoch, assignment }) => {
    return { memberId, clientId, clientHost, epoch: epoch!, partitions: assignment.length }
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
