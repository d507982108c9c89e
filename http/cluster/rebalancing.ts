/** Plans, starts and cancels a rebalance of the cluster's replicas and leaders. */

import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import type {
  RebalancePlan as Planned,
  RebalanceChange,
  RebalanceStatus,
} from '../../base/wire/messages/rebalance.ts'
import * as admin from '../../libraries/client/admin/rebalance.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import type { RebalancePlan } from '../api/cluster.ts'
import { REBALANCE_TASK, type Task } from '../api/common.ts'
import { expectPermission, HttpError, invalidRequest, planOutdated } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import type { UserCluster } from './user-cluster.ts'

const GOAL: admin.Goal = {
  goal: 'rebalance',
  leavingNodes: [],
  joiningNodes: [],
  replicationFactor: 0,
}

type Move = RebalanceChange['moves'][number]

const MOVE = /^(\S{1,249}) (\d{1,9}) ([\d,]{0,200}) ([\d,]{0,200}) ([\d,]{1,200})$/

const lineOf = ({ topic, partition, from, earlierTo, to }: Move): string =>
  [topic, partition, from, earlierTo, to].join(' ')

function moveOf(line: string): Move {
  const [, topic, partition, ...lists] = MOVE.exec(line) ?? []
  if (topic === undefined) throw invalidRequest('`plan` must be the one of a dry run')
  const [from, earlierTo, to] = lists.map((ids) =>
    (ids.match(/\d{1,10}/g) ?? []).map((id) => Number(id) | 0),
  )
  return { topic, partition: Number(partition), from: from!, earlierTo: earlierTo!, to: to! }
}

/** The controller would silently leave out a move whose partition has been changed by others. */
function expectCurrent({ image }: UserCluster, moves: readonly Move[]): void {
  const isCurrent = moves.every(({ topic, partition, from, earlierTo, to }) => {
    const replicas = image.topics.get(topic)?.partitions[partition]?.replicas
    return replicas?.every((id) => [from, earlierTo, to].some((ids) => ids.includes(id)))
  })
  if (!isCurrent) throw planOutdated('Partitions have been moved or deleted')
}

function asConflict(error: unknown): never {
  if (!(error instanceof UserError)) throw error
  throw new HttpError(409, 'CANNOT_REBALANCE', `Cannot rebalance: ${error.message}`)
}

/** As with `odradek cluster rebalance --throttle`, a limit applies to a rebalance in progress. */
async function planOf(
  requests: AdminRequests,
  current: RebalanceStatus,
  wanted: number | undefined,
): Promise<RebalancePlan> {
  const isRunning = current.moves.length > 0
  const throttleBytesPerSecond =
    wanted ?? (isRunning ? current.throttleBytesPerSecond : admin.DEFAULT_THROTTLE_RATE)
  const changesOnlyRate = isRunning && wanted !== undefined
  const { moves, nodes, omittedCount }: Pick<Planned, 'moves' | 'nodes' | 'omittedCount'> =
    changesOnlyRate
      ? { moves: [], nodes: [], omittedCount: 0 }
      : await admin.planRebalance(requests, GOAL).catch(asConflict)
  const copies = moves.map(({ from, to }) => to.filter((id) => !from.includes(id)).length)
  return {
    changesOnlyRate,
    throttleBytesPerSecond,
    moves: Array.from(moves, lineOf),
    omittedCount,
    copiedBytes: String(moves.reduce((sum, one, at) => sum + one.sizeBytes * copies[at]!, 0)),
    nodes: Array.from(nodes, ({ nodeId, before, after }) => ({
      id: nodeId,
      before: { replicas: before.replicas, leaders: before.leaders },
      after: { replicas: after.replicas, leaders: after.leaders },
    })),
  }
}

function summaryOf(plan: RebalancePlan, { moves: unfinished }: RebalanceStatus): string {
  const { moves, omittedCount, throttleBytesPerSecond } = plan
  if (plan.changesOnlyRate) {
    return `Limit the rebalance in progress to ${throttleBytesPerSecond / 1e6} MB/s for each node.`
  }
  const later = omittedCount === 0 ? '' : ` ${omittedCount} more need another rebalance.`
  if (moves.length > 0) {
    return `Move the replicas or the leader of ${counted(moves.length, 'partition')}.${later}`
  }
  return unfinished.length > 0
    ? 'The rebalance in progress will balance the cluster, so nothing else moves.'
    : 'The cluster is balanced, so nothing moves.'
}

/** The controller forgets a rebalance that has ended, so its result shows how it ended. */
export async function rebalanceTask(cluster: UserCluster): Promise<Task> {
  const requests = adminRequests(cluster)
  const { length } = (await admin.rebalanceStatus(requests)).moves
  if (length > 0) return { state: 'running', summary: `${counted(length, 'move')} to go.` }
  const { obstacle, moves } = await admin.tryPlanning(requests, GOAL)
  if (obstacle === '' && moves.length === 0) {
    return { state: 'done', summary: 'The rebalance has finished, and the cluster is balanced.' }
  }
  const rest = obstacle || `another would move ${counted(moves.length, 'partition')}`
  return { state: 'unknown', summary: `The rebalance is no longer running, but ${rest}.` }
}

export const REBALANCE_HANDLERS: Handlers = {
  async rebalanceCluster(
    { dryRun = false, throttleBytesPerSecond: wanted, ...request },
    { cluster },
  ) {
    expectPermission(cluster.permissions, 'alter', 'cluster')
    const requests = adminRequests(cluster)
    const current = await admin.rebalanceStatus(requests)
    const plan = request.plan ?? (await planOf(requests, current, wanted))
    const { changesOnlyRate, throttleBytesPerSecond, copiedBytes, nodes } = plan
    if (changesOnlyRate && current.moves.length === 0) throw planOutdated('The rebalance has ended')
    const moves = changesOnlyRate
      ? current.moves.map((move) => ({ ...move, earlierTo: [] }))
      : plan.moves.map(moveOf)
    if (request.plan !== undefined && !changesOnlyRate) expectCurrent(cluster, moves)
    const isApplied = !dryRun && moves.length > 0
    if (isApplied) {
      const change = { moves, throttleBytesPerSecond, leavingNodes: [], joiningNodes: [] }
      await admin.startRebalance(requests, change).catch(asConflict)
    }
    const options = wanted === undefined ? [] : ['--throttle', String(wanted)]
    return {
      isApplied,
      summary: summaryOf(plan, current),
      command: cluster.command('cluster rebalance', [], options),
      task: isApplied ? REBALANCE_TASK : undefined,
      plan: dryRun ? plan : undefined,
      moveCount: plan.moves.length,
      copiedBytes,
      throttleBytesPerSecond,
      nodes,
    }
  },

  async cancelRebalance({ dryRun = false }, { cluster }) {
    expectPermission(cluster.permissions, 'alter', 'cluster')
    const requests = adminRequests(cluster)
    const count = dryRun
      ? (await admin.rebalanceStatus(requests)).moves.length
      : await admin.cancelRebalance(requests).catch(asConflict)
    return {
      isApplied: !dryRun,
      summary: `Cancel ${counted(count, 'unfinished move')}. Finished moves are kept.`,
      command: cluster.command('cluster rebalance', [], ['--cancel']),
    }
  },
}
