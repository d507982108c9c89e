/** odradek group list|describe|reset|delete */
import type { Command } from 'commander'
import { type Cluster, check } from '../../client/cluster.ts'
import { Consumer } from '../../client/consumer.ts'
import { fetchCommitted } from '../../client/coordinator.ts'
import { listGroups } from '../../kafka/api/16-list-groups.ts'
import { deleteGroups } from '../../kafka/api/42-delete-groups.ts'
import { coordinatorOf } from '../client/coordinator.ts'
import { fromEachNode } from '../client/each-node.ts'
import { type DescribedMember, describeGroup } from '../client/group-description.ts'
import { countUnread } from '../client/lag.ts'
import { type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { ask } from '../confirm.ts'
import { forEach } from '../outcomes.ts'
import { type Format, print, printRows, printStatus } from '../output.ts'
import { addResetCommand } from './group-reset.ts'
import { describeShareGroup } from './group-share.ts'

/** Number of partitions whose lag is measured at the same time. */
const CONCURRENT_PARTITIONS = 16

export function addGroupCommands(program: Command): void {
  const group = program
    .command('group')
    .description('List, describe, reset or delete consumer groups')
  addList(group)
  addDescribe(group)
  addResetCommand(group)
  addDelete(group)
}

function addList(group: Command): void {
  withSharedOptions(group.command('list').description('List consumer groups')).action(
    (options: SharedOptions) =>
      withCluster(options, async (cluster, format) => {
        const found = await fromEachNode(cluster, 'groups', async (node) => {
          const filters = { statesFilter: [], typesFilter: [] }
          const response = await cluster.request(node, listGroups, filters)
          check(response.errorCode, `groups of node ${node}`)
          return [...response.groups].map((listed) => {
            const { groupId: group, groupState: state, protocolType, groupType } = listed
            return { group, state, protocol: protocolType, node, type: groupType || 'classic' }
          })
        })
        printRows(
          found.rows,
          [
            { title: 'GROUP', value: (row) => row.group },
            { title: 'STATE', value: (row) => row.state },
            { title: 'PROTOCOL', value: (row) => row.protocol, isWide: true },
            { title: 'COORDINATOR', value: (row) => row.node },
            { title: 'TYPE', value: (row) => row.type },
          ],
          format,
        )
        found.expectAll()
      }),
  )
}

function addDescribe(group: Command): void {
  withSharedOptions(
    group
      .command('describe <name>')
      .description('Show the state, assignments, committed offsets and lag of a group')
      .option('--members', 'Show the members instead of the partitions'),
  ).action((name: string, options: SharedOptions & { members?: boolean }) =>
    withCluster(options, async (cluster, format) => {
      if (await describeShareGroup(cluster, name, format, options.members === true)) return
      const found = await describeGroup(cluster, name)
      const { type, state, assignor, members } = found
      const status =
        `group ${name}  state ${state}  members ${members.length}  type ${type}` +
        (assignor === '' ? '' : `  assignor ${assignor}`)
      const isJson = format === 'json' || format === 'ndjson'
      if (options.members === true) {
        if (!isJson) printStatus(status)
        printMembers(members, format)
        return
      }
      const readers = readersOf(members)
      const offsets = (await committedOffsets(cluster, name, readers.keys())).map((row) => {
        return { ...row, reader: readers.get(`${row.topic}:${row.partition}`) ?? null }
      })
      if (isJson) {
        print(JSON.stringify({ name, ...found, offsets }, null, 2))
        return
      }
      printStatus(status)
      printRows(
        offsets,
        [
          { title: 'TOPIC', value: (row) => row.topic },
          { title: 'PARTITION', value: (row) => row.partition },
          { title: 'COMMITTED', value: (row) => (row.committed < 0 ? '-' : row.committed) },
          { title: 'END', value: (row) => row.end },
          { title: 'LAG', value: (row) => row.lag },
          { title: 'CONSUMER', value: (row) => row.reader ?? '-' },
        ],
        format,
      )
    }),
  )
}

function printMembers(members: readonly DescribedMember[], format: Format): void {
  printRows(
    members,
    [
      { title: 'MEMBER', value: (row) => row.memberId },
      { title: 'INSTANCE', value: (row) => row.instanceId ?? '-' },
      { title: 'CONSUMER', value: (row) => `${row.clientId} ${row.clientHost}` },
      { title: 'PROTOCOL', value: (row) => row.protocol },
      { title: 'EPOCH', value: (row) => row.epoch ?? '-' },
      { title: 'PARTITIONS', value: (row) => row.assignment.length },
      { title: 'TARGET', value: (row) => row.target?.length ?? '-' },
    ],
    format,
  )
}

/** Maps each `TOPIC:PARTITION` to the client ID and host of its consumer. */
function readersOf(members: readonly DescribedMember[]): Map<string, string> {
  return new Map(
    members.flatMap(({ clientId, clientHost, assignment }) =>
      assignment.map((partition) => [partition, `${clientId} ${clientHost}`] as const),
    ),
  )
}

/** Returns committed offsets and lag. Partitions in `read` with no commit have offset -1. */
export async function committedOffsets(cluster: Cluster, name: string, read: Iterable<string>) {
  const coordinator = await coordinatorOf(cluster, name)
  const found = await fetchCommitted(coordinator, name, null, {
    requireStable: false,
    timeoutMs: cluster.options.timeoutMs,
  })
  const consumer = new Consumer(cluster, { startAt: 'latest' })
  const places = found.flatMap(({ name: topic, partitions }) =>
    partitions.map(({ partitionIndex: partition, committedOffset: committed }) => {
      return { topic, partition, committed }
    }),
  )
  const known = new Set(places.map(({ topic, partition }) => `${topic}:${partition}`))
  for (const text of read) {
    if (known.has(text)) continue
    const at = text.lastIndexOf(':')
    places.push({ topic: text.slice(0, at), partition: Number(text.slice(at + 1)), committed: -1 })
  }
  const withLag = async ({ topic, partition, committed }: (typeof places)[number]) => {
    const end = await consumer.offset(topic, partition, 'latest')
    const start = committed < end ? await consumer.offset(topic, partition, 'earliest') : committed
    const range = { topic, partition, fromOffset: Math.max(committed, start), endOffset: end }
    return { topic, partition, committed, end, lag: await countUnread(cluster, range) }
  }
  const rows = []
  for (let at = 0; at < places.length; at += CONCURRENT_PARTITIONS) {
    rows.push(...(await Promise.all(places.slice(at, at + CONCURRENT_PARTITIONS).map(withLag))))
  }
  return rows.sort((one, other) => {
    return one.topic === other.topic
      ? one.partition - other.partition
      : one.topic < other.topic
        ? -1
        : 1
  })
}

function addDelete(group: Command): void {
  withSharedOptions(
    group
      .command('delete <name...>')
      .description('Delete consumer groups and their committed offsets'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((names: string[], options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        await ask(`delete ${names.join(', ')} and their committed offsets?`, options.yes === true)
        await forEach(names, 'deleted group', async (name) => {
          const coordinator = await coordinatorOf(cluster, name)
          const response = await coordinator.request(
            deleteGroups,
            { groupsNames: [name] },
            cluster.options.timeoutMs,
          )
          for (const { groupId, errorCode } of response.results) check(errorCode, groupId)
        })
      }),
    )
}
