/** odradek node empty NODE: reassigns all of a node's replicas before it is decommissioned. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { type Cluster, check } from '../../client/cluster.ts'
import { alterPartitionReassignments } from '../../kafka/api/45-alter-partition-reassignments.ts'
import { errorName } from '../../wire/errors.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { ask } from '../confirm.ts'
import { printStatus } from '../output.ts'
import { brokersOf } from './cluster.ts'
import { movesOf, progressOf } from './reassignments.ts'

export interface Placed {
  readonly topic: string
  readonly partition: number
  /** The first replica is the preferred leader. */
  readonly replicas: readonly number[]
}

const POLL_MS = 500
/** The maximum number of partitions in one request. */
const PARTITIONS_PER_REQUEST = 1000

export function addEmptyCommand(group: Command): void {
  withSharedOptions(
    group.command('empty <node>').description('Reassign all replicas of a node to the other nodes'),
  )
    .option('--wait', 'Wait until the node has no replicas left')
    .option('--yes', 'Do not ask for confirmation')
    .action((text: string, options: SharedOptions & { wait?: boolean; yes?: boolean }) =>
      withCluster(options, (cluster) => empty(cluster, int32(text, 'the node'), options)),
    )
}

export async function empty(
  cluster: Cluster,
  node: number,
  options: { wait?: boolean; yes?: boolean },
): Promise<void> {
  const { brokers } = await brokersOf(cluster)
  if (!brokers.some(({ brokerId }) => brokerId === node)) {
    throw new UserError(`node ${node} does not exist`, EXIT.notFound)
  }
  const others = brokers
    .filter(({ brokerId, isFenced }) => brokerId !== node && !isFenced)
    .map(({ brokerId }) => brokerId)
  const placed = await placementOf(cluster)
  const { moves, stuck } = withoutNode(placed, node, others)
  for (const topic of new Set(stuck.map((one) => one.topic))) {
    const all = stuck.filter((one) => one.topic === topic).map(({ partition }) => partition)
    printStatus(
      `cannot reassign ${topic}:${all.join(',')}: every other live node already has a replica`,
    )
  }
  if (moves.length > 0) {
    await ask(
      `reassign ${moves.length} replicas from node ${node} to other nodes?`,
      options.yes === true,
    )
  }
  let rejected = 0
  for (let at = 0; at < moves.length; at += PARTITIONS_PER_REQUEST) {
    rejected += await submit(cluster, moves.slice(at, at + PARTITIONS_PER_REQUEST))
  }
  printStatus(`reassigning ${moves.length - rejected} replicas away from node ${node}`)
  if (options.wait === true) await whenGone(cluster, node)
  if (stuck.length + rejected > 0) {
    const count = stuck.length + rejected
    throw new UserError(`${count} replicas cannot be moved off node ${node}; add a node first`)
  }
}

async function placementOf(cluster: Cluster): Promise<Placed[]> {
  const moving = new Map(
    (await movesOf(cluster)).map((move) => [
      `${move.topic}:${move.partition}`,
      move.replicas.filter((id) => !move.removing.includes(id)),
    ]),
  )
  const { topics } = await cluster.metadata(null)
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex: partition, replicaNodes }) => {
      const replicas = moving.get(`${name}:${partition}`) ?? [...replicaNodes]
      return { topic: name!, partition, replicas }
    }),
  )
}

/** Replaces `node` in each replica list, at the same position, with the least loaded node. */
export function withoutNode(
  placed: readonly Placed[],
  node: number,
  others: readonly number[],
): { readonly moves: readonly Placed[]; readonly stuck: readonly Placed[] } {
  const counts = new Map(others.map((id) => [id, 0]))
  for (const id of placed.flatMap(({ replicas }) => replicas)) {
    if (counts.has(id)) counts.set(id, counts.get(id)! + 1)
  }
  const moves: Placed[] = []
  const stuck: Placed[] = []
  for (const one of placed) {
    if (!one.replicas.includes(node)) continue
    const free = others.filter((id) => !one.replicas.includes(id))
    if (free.length === 0) {
      stuck.push(one)
      continue
    }
    const best = free.reduce((least, id) => (counts.get(id)! < counts.get(least)! ? id : least))
    counts.set(best, counts.get(best)! + 1)
    moves.push({ ...one, replicas: one.replicas.map((id) => (id === node ? best : id)) })
  }
  return { moves, stuck }
}

/** Submits the reassignments, prints each rejection, and returns the number rejected. */
async function submit(cluster: Cluster, moves: readonly Placed[]): Promise<number> {
  const { timeoutMs } = cluster.options
  const names = [...new Set(moves.map(({ topic }) => topic))]
  const controller = await cluster.controller()
  const response = await controller.request(
    alterPartitionReassignments,
    {
      timeoutMs,
      topics: names.map((name) => ({
        name,
        partitions: moves
          .filter(({ topic }) => topic === name)
          .map(({ partition, replicas }) => ({
            partitionIndex: partition,
            replicas: [...replicas],
          })),
      })),
    },
    timeoutMs,
  )
  check(response.errorCode, response.errorMessage ?? 'reassignments')
  let rejected = 0
  for (const { name, partitions } of response.responses) {
    for (const { partitionIndex, errorCode, errorMessage } of partitions) {
      if (errorCode === 0) continue
      rejected++
      printStatus(
        `cannot reassign ${name}:${partitionIndex}: ${errorMessage ?? errorName(errorCode)}`,
      )
    }
  }
  return rejected
}

/** Waits until the node's replicas have been removed, and reports progress. */
async function whenGone(cluster: Cluster, node: number): Promise<void> {
  let last = ''
  for (;;) {
    const left = (await movesOf(cluster)).filter(({ removing }) => removing.includes(node))
    if (left.length === 0) return
    const { topics } = await cluster.metadata([...new Set(left.map(({ topic }) => topic))])
    const hasLeader = left.some(({ topic, partition }) => {
      const { partitions = [] } = topics.find(({ name }) => name === topic) ?? {}
      return [...partitions].some((one) => one.partitionIndex === partition && one.leaderId >= 0)
    })
    if (!hasLeader) {
      throw new UserError(
        `${left.length} partitions have no leader to replicate from; start node ${node}. If it ` +
          `is permanently lost, \`odradek partition elect --unclean --lost ${node}\` ` +
          'brings the partitions back without their records',
      )
    }
    const [first] = left
    const name = `${first!.topic}:${first!.partition}`
    const text = `${left.length} remaining; ${name} ${progressOf(first!)}`
    if (text !== last) printStatus(text)
    last = text
    await cluster.pause(POLL_MS)
  }
}
