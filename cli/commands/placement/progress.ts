/** Follows a rebalance to its end, and reports the progress and the time that is left. */

import { UserError } from '../../../base/errors.ts'
import { counted, durationText } from '../../../base/units.ts'
import type { RebalanceChange } from '../../../base/wire/messages/rebalance.ts'
import {
  type Goal,
  planByCounts,
  rebalanceStatus,
  tryPlanning,
} from '../../../libraries/client/admin/rebalance.ts'
import { remainingWork, totalBytes } from '../../../libraries/client/admin/rebalance-progress.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { expectNotIsolated } from '../../client/brokers.ts'
import { healthOfNode } from '../../client/node-health.ts'
import { printStatus } from '../../output.ts'
import { copyTimeMs, throttleText } from './plan-output.ts'

type Move = Omit<RebalanceChange['moves'][number], 'earlierTo'>

const POLL_MS = 250
/** A broker may apply the last moves later than the controller, so it is asked this often. */
const RESULT_CHECKS = 12
/** The interval between progress lines grows with the time that has passed. */
const REPORT_MS_MIN = 2000
const REPORT_MS_MAX = 30_000
/** After this long without progress, the reason replaces the estimate. */
export const STALLED_MS = 4000
const OBSTACLES_MAX = 3
/** A move takes about as long as copying this many bytes, even if the partition is empty. */
const MOVE_OVERHEAD_BYTES = 1_000_000

/** Resolves when the rebalance has ended. Throws UserError if it cannot, or has been cancelled. */
export async function followRebalance(
  cluster: Cluster,
  planned: readonly Move[],
  goal: Goal,
): Promise<void> {
  const { clock } = cluster
  const startedMs = clock.monotonicMs()
  let reportAtMs = startedMs + POLL_MS
  let first: { atMs: number; work: number } | undefined
  let last = { atMs: startedMs, work: Number.POSITIVE_INFINITY }
  for (;;) {
    const status = await rebalanceStatus(remoteRequests(cluster))
    if (status.moves.length === 0) return expectMoved(cluster, planned, goal)
    const atMs = clock.monotonicMs()
    if (atMs >= reportAtMs) {
      const remaining = await remainingWork(remoteRequests(cluster), status)
      const { copies, progress, obstacle, strandedOn } = remaining
      if (strandedOn.length > 0) {
        await expectNotIsolated(cluster, strandedOn)
        throw new UserError(obstacle!)
      }
      const work = totalBytes(copies) + status.moves.length * MOVE_OVERHEAD_BYTES
      first ??= { atMs, work }
      const observedMs = work < first.work ? ((atMs - first.atMs) * work) / (first.work - work) : 0
      const leftMs = Math.max(1000, observedMs, copyTimeMs(copies, status.throttleBytesPerSecond))
      // The work can grow too, because producers add to it.
      last = { atMs: work < last.work ? atMs : last.atMs, work }
      const stalledMs = atMs - last.atMs
      let outlook = obstacle ?? `about ${durationText(leftMs)} left`
      if (obstacle === undefined && stalledMs >= STALLED_MS) {
        const rate = throttleText(status.throttleBytesPerSecond)
        outlook = `no progress for ${durationText(stalledMs)} ${rate}${await obstaclesOf(cluster)}`
      }
      printStatus(`${progress}, ${outlook}`)
      reportAtMs = atMs + Math.min(REPORT_MS_MAX, Math.max(REPORT_MS_MIN, (atMs - startedMs) / 10))
    }
    await cluster.pause(POLL_MS)
  }
}

/** Lists the health findings that may hold up a move, one per line. */
export async function obstaclesOf(cluster: Cluster): Promise<string> {
  const { brokers } = await cluster.metadata([])
  const asked = brokers.map(({ nodeId: brokerId, host, port }) =>
    healthOfNode(cluster, { brokerId, host, port, isFenced: false }),
  )
  const findings = (await Promise.all(asked)).flatMap((one) => one.findings)
  return findings
    .slice(0, OBSTACLES_MAX)
    .map(
      (one) =>
        `\n  ${one.kind} on node ${one.node}: ${one.resource}. ${one.evidence} ${one.action}`,
    )
    .join('')
}

/**
 * The end of a rebalance looks the same whether it was completed, cancelled or replaced. It has
 * succeeded if its moves were made, or if other moves have reached its goal.
 */
async function expectMoved(cluster: Cluster, planned: readonly Move[], goal: Goal): Promise<void> {
  let missed = planned
  let isSettled = false
  for (let checks = 0; checks < RESULT_CHECKS; checks++) {
    const { partitions } = await partitionsOf(cluster, missed)
    missed = missed.filter((move) => {
      const replicas = partitions.get(keyOf(move))?.replicaNodes
      return replicas !== undefined && replicas.join() !== move.to.join()
    })
    if (missed.length === 0) return
    // A partition has additional replicas for as long as another command is moving it.
    isSettled = missed.every(
      (one) => partitions.get(keyOf(one))!.replicaNodes.length === one.to.length,
    )
    await cluster.pause(POLL_MS)
  }
  // Sizes keep changing, so they do not decide whether a node has its share.
  const plan = goal.joiningNodes.length > 0 ? planByCounts : tryPlanning
  const { moves, obstacle } = await plan(remoteRequests(cluster), goal)
  if (isSettled && obstacle === '' && isReached(goal, moves)) return
  throw new UserError(
    `${missed.length} of ${counted(planned.length, 'move')} were cancelled or replaced by ` +
      'another command; run this command again to see what is left',
  )
}

/** A new plan may still exchange replicas once the goal's nodes have the right number. */
function isReached({ joiningNodes, leavingNodes }: Goal, moves: readonly Move[]): boolean {
  const ids = [...joiningNodes, ...leavingNodes]
  if (ids.length === 0 || moves.some(({ from, to }) => to.length > from.length)) {
    return moves.length === 0
  }
  const count = (id: number, side: 'from' | 'to') =>
    moves.filter((one) => one[side].includes(id)).length
  return ids.every((id) => count(id, 'from') === count(id, 'to'))
}

interface Named {
  readonly topic: string
  readonly partition: number
}

export const keyOf = ({ topic, partition }: Named): string => `${topic}:${partition}`

/** Leaves out the topics that have been deleted, or that the user may not describe. */
async function partitionsOf(cluster: Cluster, moves: readonly Named[]) {
  const { brokers, topics } = await cluster.metadata([...new Set(moves.map(({ topic }) => topic))])
  const entries = topics.flatMap(({ name, partitions }) =>
    partitions.map((one) => [`${name}:${one.partitionIndex}`, one] as const),
  )
  return { brokers, partitions: new Map<string, (typeof entries)[number][1]>(entries) }
}
