/** odradek group list|describe|alter|reset|delete */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { MAX_WAIT } from '../../../kafka/config/group-settings.ts'
import { alterConfigs } from '../../../libraries/client/admin/configs.ts'
import {
  deleteGroup,
  deleteOffsets,
  describeGroup,
  groupsOfNode,
} from '../../../libraries/client/admin/groups.ts'
import { groupLag } from '../../../libraries/client/admin/lag.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { MemberDescription, TopicPartition } from '../../../libraries/client/admin/types.ts'
import { fromEachNode } from '../../client/each-node.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { forEach } from '../../outcomes.ts'
import { type Format, print, printRows, printStatus } from '../../output.ts'
import { splitSetting } from '../topics/split-setting.ts'
import { addResetCommand } from './group-reset.ts'
import { printShareGroup } from './group-share.ts'

export function addGroupCommands(program: Command): void {
  const group = program
    .command('group')
    .description('List, describe, configure, reset or delete consumer groups')
  addList(group)
  addDescribe(group)
  addAlter(group)
  addResetCommand(group)
  addDelete(group)
}

function addList(group: Command): void {
  withSharedOptions(group.command('list').description('List consumer groups')).action(
    (options: SharedOptions) =>
      withCluster(options, async (cluster, format) => {
        const found = await fromEachNode(cluster, 'groups', async (node) => {
          return (await groupsOfNode(remoteRequests(cluster), node)).map(
            ({ listing, protocolType }) => {
              return {
                group: listing.name,
                state: listing.state,
                protocol: protocolType,
                node,
                type: listing.type,
              }
            },
          )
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
      const group = await describeGroup(remoteRequests(cluster), name)
      if (group.type === 'share')
        return printShareGroup(cluster, group, format, options.members === true)
      const found = { ...group, members: group.members.map(shown) }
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
      const offsets = (await groupLag(cluster, name, readers.keys())).map((row) => {
        return { ...row, reader: readers.get(`${row.topic}:${row.partition}`) ?? null }
      })
      if (isJson) {
        print(JSON.stringify({ ...found, offsets }, null, 2))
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

type DescribedMember = ReturnType<typeof shown>

/** Writes a member's partitions as `TOPIC:PARTITION`. */
function shown(member: MemberDescription) {
  const nameOf = ({ topic, partition }: TopicPartition) => `${topic}:${partition}`
  return {
    ...member,
    assignment: member.assignment.map(nameOf),
    target: member.target?.map(nameOf) ?? null,
  }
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

function addAlter(group: Command): void {
  withSharedOptions(
    group
      .command('alter <name>')
      .description(
        'Change the settings of a group, or lag.max.wait.ms of all groups that match PREFIX*',
      ),
  )
    .option('-c, --config <key=value...>', 'Group settings to add or change')
    .option('-d, --delete-config <key...>', 'Group settings to reset to their defaults')
    .action(
      (name: string, options: SharedOptions & { config?: string[]; deleteConfig?: string[] }) => {
        const resets = (options.deleteConfig ?? []).map((key) => [key, null] as const)
        const changes = [...(options.config ?? []).map(splitSetting), ...resets]
        if (changes.length === 0)
          throw new UserError('Specify --config or --delete-config', EXIT.usage)
        return withCluster(options, async (cluster) => {
          await alterConfigs(remoteRequests(cluster), { group: name }, Object.fromEntries(changes))
          printStatus(`altered group ${name}`)
          const isWait = changes.every(([key, value]) => key === MAX_WAIT || value === null)
          if (name.includes('*') && !(isWait && /^[^*]*\*$/.test(name))) {
            printStatus(`warning: * matches other groups only at the end, and only for ${MAX_WAIT}`)
          }
        })
      },
    )
}

function addDelete(group: Command): void {
  withSharedOptions(
    group
      .command('delete <name...>')
      .description('Delete consumer groups and their committed offsets'),
  )
    .option('--topic <topic>', 'Delete only the offsets of this topic, which no member may read')
    .option('--yes', 'Do not ask for confirmation')
    .action((names: string[], options: SharedOptions & { topic?: string; yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        const { topic } = options
        if (topic !== undefined) {
          const { partitions } = await cluster.topic(topic)
          await ask(`delete the offsets of ${topic} in ${names.join(', ')}?`, options.yes === true)
          return forEach(names, `deleted the offsets of ${topic} in group`, (name) =>
            deleteOffsets(remoteRequests(cluster), name, topic, partitions.length),
          )
        }
        await ask(`delete ${names.join(', ')} and their committed offsets?`, options.yes === true)
        await forEach(names, 'deleted group', (name) => deleteGroup(remoteRequests(cluster), name))
      }),
    )
}
