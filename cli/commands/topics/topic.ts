/** odradek topic list|create|describe|alter|delete */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { alterConfigs, readConfigs } from '../../../libraries/client/admin/configs.ts'
import { lookUpEach } from '../../../libraries/client/admin/offset-lookup.ts'
import { once, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { createTopics, growTopic } from '../../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { ClientError, check, KafkaError } from '../../../libraries/client/errors.ts'
import {
  EXIT,
  int32,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { forEach } from '../../outcomes.ts'
import { isText, print, printResult, printRows, printStatus } from '../../output.ts'
import { type Move, movesOf, progressOf } from '../placement/reassignments.ts'
import { addAppendCommand } from './append-command.ts'
import { removeTopics } from './remove-topics.ts'
import { splitSetting } from './split-setting.ts'
import { addTruncateCommand } from './truncate.ts'

/** The timeout for listing reassignments. It is short, as a live controller responds quickly. */
const MOVES_MS = 2000

export function addTopicCommands(program: Command): void {
  const topic = program
    .command('topic')
    .description('List, create, describe, alter or delete topics, or append stored records')
  addList(topic)
  addCreate(topic)
  addDescribe(topic)
  addAlter(topic)
  addTruncateCommand(topic)
  addDelete(topic)
  addAppendCommand(topic)
}

function addList(topic: Command): void {
  withSharedOptions(topic.command('list').description('List topics'))
    .option('--internal', 'Include internal topics')
    .action((options: SharedOptions & { internal?: boolean }) =>
      withCluster(options, async (cluster, format) => {
        const { topics } = await cluster.metadata(null)
        const rows = topics
          .filter((one) => options.internal === true || !one.isInternal)
          .map((one) => ({
            name: one.name ?? '',
            partitions: one.partitions.length,
            replicas: one.partitions[0]?.replicaNodes.length ?? 0,
            id: one.topicId,
          }))
          .sort((a, b) => (a.name < b.name ? -1 : 1))
        printRows(
          rows,
          [
            { title: 'TOPIC', value: (row) => row.name },
            { title: 'PARTITIONS', value: (row) => row.partitions },
            { title: 'REPLICAS', value: (row) => row.replicas },
            { title: 'ID', value: (row) => row.id, isWide: true },
          ],
          format,
        )
      }),
    )
}

function addCreate(topic: Command): void {
  withSharedOptions(topic.command('create <name...>').description('Create topics'))
    .option(
      '-p, --partitions <n>',
      'Number of partitions (default: the broker setting num.partitions)',
    )
    .option(
      '-r, --replicas <n>',
      'Replication factor (default: the broker setting default.replication.factor)',
    )
    .option(
      '-c, --config <key=value...>',
      'Topic settings, such as retention.ms=7d or retention.bytes=10GB',
    )
    .option('--if-not-exists', 'Leave a topic that already exists as it is, and do not fail')
    .option('--validate-only', 'Validate the request without creating the topics')
    .action(
      (
        names: string[],
        options: SharedOptions & {
          partitions?: string
          replicas?: string
          config?: string[]
          ifNotExists?: boolean
          validateOnly?: boolean
        },
      ) =>
        withCluster(options, async (cluster) => {
          const shape = {
            partitions: countOr(options.partitions, '--partitions', 0x7fff_ffff),
            replicationFactor: countOr(options.replicas, '--replicas', 0x7fff),
            configs: Object.fromEntries((options.config ?? []).map(splitSetting)),
          }
          const isTried = options.validateOnly === true
          await forEach(names, isTried ? 'would create topic' : 'created topic', async (name) => {
            const topics = [{ name, ...shape }]
            const created = await createTopics(remoteRequests(cluster), topics, options)
            return created.length === 0 ? 'kept existing topic' : undefined
          })
        }),
    )
}

function addDescribe(topic: Command): void {
  withSharedOptions(
    topic
      .command('describe <name>')
      .description('Show the partitions, leaders, replicas, ISR and setting overrides of a topic'),
  ).action((name: string, options: SharedOptions) =>
    withCluster(options, async (cluster, format) => {
      const { topics } = await cluster.metadata([name])
      const found = topics[0]
      check(found?.errorCode ?? 3, name)
      const moves = await knownMovesOf(cluster, name)
      const partitions = found!.partitions
        .map((one) => ({
          partition: one.partitionIndex,
          leader: one.leaderId,
          epoch: one.leaderEpoch,
          replicas: [...one.replicaNodes],
          isr: [...one.isrNodes],
          ...reassignmentFields(moves, one.partitionIndex),
        }))
        .sort((a, b) => a.partition - b.partition)
      const configs = await topicSettings(cluster, name)
      const tiers = await tiersOf(cluster, name, configs, partitions.length)
      if (!isText(format)) {
        const rows = partitions.map((one) => ({ ...one, ...tiers[one.partition] }))
        const description = { name, id: found!.topicId, configs, partitions: rows }
        return printResult(description, format === 'ndjson' ? 'json' : format, '')
      }
      print(`topic ${name}  id ${found!.topicId}`)
      for (const [key, value] of Object.entries(configs)) print(`  ${key}=${value}`)
      printRows(
        partitions,
        [
          { title: 'PARTITION', value: (row) => row.partition },
          { title: 'LEADER', value: (row) => row.leader },
          { title: 'REPLICAS', value: (row) => row.replicas.join(',') },
          { title: 'ISR', value: (row) => row.isr.join(',') },
          { title: 'EPOCH', value: (row) => row.epoch, isWide: true },
          ...(tiers.length === 0 ? [] : TIER_COLUMNS).map(([title, field]) => ({
            title,
            value: (row: { partition: number }) => tiers[row.partition]![field] ?? '-',
          })),
        ],
        format,
      )
      for (const move of moves) print(`partition ${move.partition} ${progressOf(move)}`)
    }),
  )
}

const TIER_COLUMNS = [
  ['FIRST LOCAL', 'earliestLocal'],
  ['LAST TIERED', 'latestTiered'],
] as const
/** The special timestamps of ListOffsets (KIP-405, KIP-1005). */
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5

/** Returns where the records of each partition of a tiered topic are, as far as leaders respond. */
async function tiersOf(
  cluster: Cluster,
  topic: string,
  configs: Record<string, string>,
  count: number,
) {
  if (configs['remote.storage.enable'] !== 'true') return []
  const partitions = Array.from({ length: count }, (_, index) => index)
  const lookUp = (at: number) =>
    lookUpEach(once(remoteRequests(cluster)), { topic, partitions, at })
  const [local, tiered] = await Promise.all([lookUp(EARLIEST_LOCAL), lookUp(LATEST_TIERED)])
  const known = (offset: unknown) => (typeof offset === 'number' && offset >= 0 ? offset : null)
  return partitions.map((index) => {
    return { earliestLocal: known(local.get(index)), latestTiered: known(tiered.get(index)) }
  })
}

/** Lists reassignments if possible. The rest of `describe` works without a controller. */
async function knownMovesOf(cluster: Cluster, name: string): Promise<Move[]> {
  try {
    return await movesOf(cluster, name, Math.min(cluster.options.timeoutMs, MOVES_MS))
  } catch (error) {
    if (!(error instanceof KafkaError || error instanceof ClientError)) throw error
    printStatus(`could not list reassignments: ${error.message}`)
    return []
  }
}

/** Returns the extra fields shown for a partition that is being reassigned. */
function reassignmentFields(moves: readonly Move[], index: number): Partial<Move> {
  const move = moves.find(({ partition }) => partition === index)
  if (move === undefined) return {}
  const { adding, removing, waitsFor, away } = move
  return { adding, removing, waitsFor, away }
}

/** Returns the settings that are overridden for a topic. */
async function topicSettings(cluster: Cluster, name: string): Promise<Record<string, string>> {
  const all = await readConfigs(remoteRequests(cluster), { topic: name })
  const own = [...all].filter(([, { isOverride }]) => isOverride)
  return Object.fromEntries(own.map(([setting, { value }]) => [setting, value ?? '']))
}

function addAlter(topic: Command): void {
  withSharedOptions(
    topic.command('alter <name>').description('Change the settings of a topic or add partitions'),
  )
    .option('-p, --partitions <n>', 'Increase the number of partitions to this total')
    .option('-c, --config <key=value...>', 'Topic settings to add or change')
    .option('-d, --delete-config <key...>', 'Topic settings to reset to their defaults')
    .option('--yes', 'Do not ask for confirmation if the change deletes records')
    .action(
      (
        name: string,
        options: SharedOptions & {
          partitions?: string
          config?: string[]
          deleteConfig?: string[]
          yes?: boolean
        },
      ) => {
        if ((options.partitions ?? options.config ?? options.deleteConfig) === undefined) {
          throw new UserError('Specify --partitions, --config or --delete-config', EXIT.usage)
        }
        return withCluster(options, async (cluster) => {
          const requests = remoteRequests(cluster)
          const resets = (options.deleteConfig ?? []).map((key) => [key, null] as const)
          const changes = Object.fromEntries<string | null>([
            ...(options.config ?? []).map(splitSetting),
            ...resets,
          ])
          const count =
            options.partitions === undefined ? undefined : int32(options.partitions, '--partitions')
          const hasChanges = Object.keys(changes).length > 0
          // Both parts are validated first, so that a rejection leaves the topic unchanged.
          if (hasChanges && count !== undefined) {
            await alterConfigs(requests, { topic: name }, changes, true)
            await growTopic(requests, name, count, true, changes)
          }
          await confirmDeletion(cluster, name, changes, options.yes === true)
          if (count !== undefined) await growTopic(requests, name, count)
          if (hasChanges) await alterConfigs(requests, { topic: name }, changes)
          printStatus(`altered topic ${name}`)
        })
      },
    )
}

async function confirmDeletion(
  cluster: Cluster,
  topic: string,
  changes: Record<string, string | null>,
  isConfirmed: boolean,
): Promise<void> {
  const { deletionsBy } = await import('./deletion-preview.ts')
  const deletion = (await deletionsBy(cluster, [{ name: topic, settings: changes }])).get(topic)
  if (deletion === undefined) return
  // A change that the cluster rejects deletes nothing.
  await alterConfigs(remoteRequests(cluster), { topic }, changes, true)
  printStatus(deletion)
  await ask(`let ${topic} delete these records?`, isConfirmed)
}

function addDelete(topic: Command): void {
  withSharedOptions(
    topic.command('delete <name...>').description('Delete topics and all their records'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((names: string[], options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        await ask(`delete ${names.join(', ')} and all records in them?`, options.yes === true)
        await removeTopics(cluster, names)
      }),
    )
}

/** Returns -1, which selects the broker's default, if the option is absent. */
function countOr(text: string | undefined, name: string, most: number): number {
  return text === undefined ? -1 : numberIn(text, name, 0, most)
}
