/** odradek partition move|moves|elect|skip-corrupt */

import { type Command, Option } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { rebalanceStatus } from '../../../libraries/client/admin/rebalance.ts'
import { reassignPartition, runElections } from '../../../libraries/client/admin/replicas.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { brokersOf, expectNotIsolated } from '../../client/brokers.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printRows, printStatus } from '../../output.ts'
import { obstaclesOf, STALLED_MS } from '../placement/progress.ts'
import { awaited, movesOf, progressOf } from '../placement/reassignments.ts'
import { moveToLogDir } from './log-dir-move.ts'
import { addSkipCorruptCommand } from './skip-corrupt.ts'

const POLL_MS = 500

export function addPartitionCommands(program: Command): void {
  const group = program.command('partition').description('Reassign partitions and elect leaders')
  withSharedOptions(
    group
      .command('move <partition> [nodes]')
      .description(
        'Reassign a partition (TOPIC:INDEX) to a comma-separated list of node IDs; the first ' +
          'is the preferred leader',
      ),
  )
    .option('--cancel', 'Cancel the reassignment in progress; no node IDs are needed')
    .addOption(
      new Option(
        '--log-dir <path>',
        'Only move the replica of one node to this log directory',
      ).conflicts('cancel'),
    )
    .option('--wait', 'Wait until the reassignment completes')
    .option('--yes', 'Do not ask before lowering the replication factor')
    .action((text: string, nodes: string | undefined, options: SharedOptions & MoveOptions) =>
      withCluster(options, (cluster) => move(cluster, parsePartition(text), nodes, options)),
    )
  withSharedOptions(
    group
      .command('moves')
      .description('List the reassignments in progress, and those of a rebalance'),
  ).action((options: SharedOptions) => withCluster(options, printMoves))
  withSharedOptions(
    group
      .command('elect [partition...]')
      .description('Elect the preferred leader of each partition (TOPIC:INDEX; default: all)'),
  )
    .option(
      '--unclean',
      'Run an unclean election for partitions without a leader; this can lose acknowledged ' +
        'records',
    )
    .option(
      '--lost <nodes>',
      'With --unclean: IDs of permanently lost nodes, comma-separated. Selects every ' +
        'partition without a leader, provided that no other node is down',
    )
    .option('--yes', 'Do not ask for confirmation')
    .action((texts: string[], options: SharedOptions & ElectOptions) =>
      withCluster(options, (cluster) => elect(cluster, texts.map(parsePartition), options)),
    )
  addSkipCorruptCommand(group, parsePartition)
}

export interface ElectOptions {
  readonly unclean?: boolean
  /** Comma-separated node IDs. */
  readonly lost?: string
  readonly yes?: boolean
}

interface MoveOptions {
  readonly cancel?: boolean
  readonly logDir?: string
  readonly wait?: boolean
  readonly yes?: boolean
}

interface TopicPartition {
  readonly topic: string
  readonly index: number
}

function parsePartition(text: string): TopicPartition {
  const at = text.lastIndexOf(':')
  if (at < 1) throw new UserError(`expected TOPIC:INDEX, not '${text}'`, EXIT.usage)
  return { topic: text.slice(0, at), index: int32(text.slice(at + 1), 'the partition index') }
}

async function move(
  cluster: Cluster,
  { topic, index }: TopicPartition,
  nodes: string | undefined,
  options: MoveOptions,
): Promise<void> {
  if (options.logDir !== undefined) {
    const nodeId = int32(nodes ?? '', 'with --log-dir, the node ID')
    return moveToLogDir(cluster, { topic, index, nodeId }, options.logDir, options.wait === true)
  }
  if (options.cancel !== true && nodes === undefined) {
    throw new UserError('specify the node IDs of the new replicas, for example 1,2,3', EXIT.usage)
  }
  const replicas =
    options.cancel === true || nodes === undefined
      ? null
      : nodes.split(',').map((text) => int32(text.trim(), 'a node ID'))
  if (replicas !== null) await confirmFewer(cluster, { topic, index }, replicas, options)
  await reassignPartition(remoteRequests(cluster), { topic, partition: index }, replicas)
  if (replicas === null) printStatus(`cancelled the reassignment of ${topic}:${index}`)
  else printStatus(`reassigning ${topic}:${index} to ${replicas.join(',')}`)
  await follow(cluster, { topic, index }, options.wait === true)
}

async function confirmFewer(
  cluster: Cluster,
  { topic, index }: TopicPartition,
  replicas: readonly number[],
  { yes }: MoveOptions,
): Promise<void> {
  const [described] = (await cluster.metadata([topic])).topics
  const present = described?.partitions.find((one) => one.partitionIndex === index)?.replicaNodes
  if (present === undefined || present.length <= replicas.length) return
  const moving = (await movesOf(cluster, topic)).find(({ partition }) => partition === index)
  const count = present.length - (moving?.removing.length ?? 0)
  if (count <= replicas.length) return
  const change = `of ${topic}:${index} from ${count} to ${replicas.length}`
  await ask(`lower the replication factor ${change}, and delete the other copies?`, yes === true)
}

/** Prints what a reassignment is waiting for and, with `isWaiting`, follows it to the end. */
async function follow(
  cluster: Cluster,
  { topic, index }: TopicPartition,
  isWaiting: boolean,
): Promise<void> {
  let last = ''
  let obstacles = ''
  let askAtMs = cluster.clock.monotonicMs() + STALLED_MS
  for (;;) {
    const move = (await movesOf(cluster, topic)).find(({ partition }) => partition === index)
    if (move === undefined) return
    if (cluster.clock.monotonicMs() >= askAtMs) {
      obstacles = await obstaclesOf(cluster)
      askAtMs = cluster.clock.monotonicMs() + STALLED_MS
    }
    const text = progressOf(move) + obstacles
    if (text !== last) printStatus(`${topic}:${index} ${text}`)
    if (!isWaiting) return
    last = text
    await cluster.pause(POLL_MS)
  }
}

/**
 * Returns the leaderless partitions, provided that only the nodes listed in `text` are down. Any
 * other offline node might have all the records and return shortly.
 */
async function waitingFor(cluster: Cluster, text: string): Promise<TopicPartition[]> {
  const lost = text.split(',').map((id) => int32(id.trim(), '--lost'))
  const { brokers, controllerId } = await brokersOf(cluster)
  if (controllerId < 0) {
    throw new UserError(
      'the metadata quorum has no leader that can be reached, so no election is possible; run ' +
        '`odradek cluster health` for details',
    )
  }
  const { topics } = await cluster.metadata(null)
  // A metadata recovery unregisters nodes that still have replicas.
  const known = new Set([
    ...brokers.map(({ brokerId }) => brokerId),
    ...topics.flatMap(({ partitions }) => partitions.flatMap(({ replicaNodes }) => replicaNodes)),
  ])
  const unknown = lost.find((id) => !known.has(id))
  if (unknown !== undefined) throw new UserError(`node ${unknown} does not exist`, EXIT.notFound)
  const others = brokers.filter(({ brokerId, isFenced }) => isFenced && !lost.includes(brokerId))
  if (others.length > 0) {
    const ids = others.map(({ brokerId }) => brokerId).join(',')
    throw new UserError(
      `other nodes are also down and may have the missing records: ${ids}. Start them first ` +
        `or, if they are permanently lost too, pass --lost ${[...lost, ids].join(',')}`,
    )
  }
  return topics.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ leaderId }) => leaderId < 0)
      .map(({ partitionIndex: index }) => ({ topic: name ?? '', index })),
  )
}

/** Returns the replicas of those partitions that have no leader. An empty list selects all. */
async function offlineReplicasOf(
  cluster: Cluster,
  selected: readonly TopicPartition[],
): Promise<number[]> {
  const keys = new Set(selected.map(({ topic, index }) => `${topic}:${index}`))
  const { topics } = await cluster.metadata(null)
  const replicas = topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partitionIndex, leaderId, replicaNodes }) => {
      const isSelected = keys.size === 0 || keys.has(`${name}:${partitionIndex}`)
      return isSelected && leaderId < 0 ? replicaNodes : []
    }),
  )
  return [...new Set(replicas)]
}

async function printMoves(cluster: Cluster, format: Format): Promise<void> {
  const queued = (await rebalanceStatus(remoteRequests(cluster))).moves
  const started = await movesOf(cluster)
  const keys = new Set(started.map(({ topic, partition }) => `${topic}:${partition}`))
  const waiting = queued
    .filter(({ topic, partition }) => !keys.has(`${topic}:${partition}`))
    .map(({ topic, partition, from, to }) => {
      const adding = to.filter((id) => !from.includes(id))
      const removing = from.filter((id) => !to.includes(id))
      const replicas = [...to, ...removing]
      return {
        topic,
        partition,
        replicas,
        adding,
        removing,
        waitsFor: [],
        away: [],
        isQueued: true,
      }
    })
  printRows(
    [...started.map((move) => ({ ...move, isQueued: false })), ...waiting],
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITION', value: (row) => row.partition },
      { title: 'REPLICAS', value: (row) => row.replicas.join(',') },
      { title: 'ADDING', value: (row) => row.adding.join(',') || '-' },
      { title: 'REMOVING', value: (row) => row.removing.join(',') || '-' },
      { title: 'WAITING FOR', value: (row) => (row.isQueued ? 'its turn' : awaited(row) || '-') },
    ],
    format,
  )
}

export async function elect(
  cluster: Cluster,
  named: readonly TopicPartition[],
  options: ElectOptions,
): Promise<void> {
  const isUnclean = options.unclean === true
  if (options.lost !== undefined && (!isUnclean || named.length > 0)) {
    throw new UserError('--lost requires --unclean and cannot be used with a partition', EXIT.usage)
  }
  const wanted = options.lost === undefined ? named : await waitingFor(cluster, options.lost)
  if (options.lost !== undefined && wanted.length === 0) {
    printStatus('every partition has a leader')
    return
  }
  const many = wanted.length > 1 ? ` for ${wanted.length} partitions` : ''
  const question = `run an unclean election${many}, which can lose acknowledged records?`
  if (isUnclean) await expectNotIsolated(cluster, await offlineReplicasOf(cluster, wanted))
  if (isUnclean) await ask(question, options.yes === true)
  const partitions = wanted.map(({ topic, index }) => ({ topic, partition: index }))
  const selection = wanted.length === 0 ? null : partitions
  const elections = await runElections(remoteRequests(cluster), selection, isUnclean)
  const rejected: string[] = []
  for (const { topic, partition, outcome, error } of elections) {
    const name = `${topic}:${partition}`
    if (error !== null) rejected.push(`election failed for ${name}: ${error}`)
    else if (wanted.length > 0) {
      printStatus(
        `${name} ${outcome === 'elected' ? 'has a new leader' : 'does not need an election'}`,
      )
    }
  }
  const elected = elections.filter(({ outcome }) => outcome === 'elected').length
  for (const line of rejected) printStatus(line)
  printStatus(`${elected} ${elected === 1 ? 'leader' : 'leaders'} elected`)
  if (rejected.length === 0) return
  const more =
    options.lost === undefined
      ? ''
      : '. If all their replicas were on lost nodes, run `odradek node empty NODE` and try again'
  throw new UserError(`the election failed for ${rejected.length} of the partitions${more}`)
}
