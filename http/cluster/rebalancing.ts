/** Plans, starts and cancels a rebalance of the cluster's replicas and leaders. */

import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import * as admin from '../../libraries/client/admin/rebalance.ts'
import { expectPermission, HttpError } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'

const GOAL: admin.Goal = {
  goal: 'rebalance',
  leavingNodes: [],
  joiningNodes: [],
  replicationFactor: 0,
}

function asConflict(error: unknown): never {
  if (!(error instanceof UserError)) throw error
  throw new HttpError(409, 'CANNOT_REBALANCE', `Cannot rebalance: ${error.message}`)
}

export const REBALANCE_HANDLERS: Handlers = {
  async rebalanceCluster({ dryRun = false, throttleBytesPerSecond: wanted }, { cluster }) {
    expectPermission(cluster.permissions, 'alter', 'cluster')
    const requests = adminRequests(cluster)
    const current = await admin.rebalanceStatus(requests)
    const throttleBytesPerSecond =
      wanted ??
      (current.moves.length > 0 ? current.throttleBytesPerSecond : admin.DEFAULT_THROTTLE_RATE)
    const { moves, nodes, omittedCount } = await admin
      .planRebalance(requests, GOAL)
      .catch(asConflict)
    const isApplied = !dryRun && moves.length > 0
    if (isApplied) {
      const change = { moves, throttleBytesPerSecond, leavingNodes: [], joiningNodes: [] }
      await admin.startRebalance(requests, change).catch(asConflict)
    }
    const copies = moves.map(({ from, to }) => to.filter((id) => !from.includes(id)).length)
    const later = omittedCount === 0 ? '' : ` ${omittedCount} more need another rebalance.`
    const options = wanted === undefined ? [] : ['--throttle', String(wanted)]
    return {
      isApplied,
      summary:
        moves.length === 0
          ? 'The cluster is balanced, so nothing moves.'
          : `Move the replicas or the leader of ${counted(moves.length, 'partition')}.${later}`,
      command: cluster.command('cluster rebalance', [], options),
      moveCount: moves.length,
      copiedBytes: String(moves.reduce((sum, one, at) => sum + one.sizeBytes * copies[at]!, 0)),
      throttleBytesPerSecond,
      nodes: Array.from(nodes, ({ nodeId, before, after }) => ({
        id: nodeId,
        before: { replicas: before.replicas, leaders: before.leaders },
        after: { replicas: after.replicas, leaders: after.leaders },
      })),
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
