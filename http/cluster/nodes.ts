/** Describes the nodes, and decides whether each can be restarted without an outage. */
import type { Histogram } from '../../base/metrics.ts'
import { finish } from '../../base/slices.ts'
import { errorName, NONE } from '../../base/wire/errors.ts'
import { describeLogDirs } from '../../kafka/api/35-describe-log-dirs.ts'
import { storedPlan } from '../../kafka/metadata/rebalance/stored-plan.ts'
import { rebalanceStatus } from '../../libraries/client/admin/rebalance.ts'
import { remainingWork } from '../../libraries/client/admin/rebalance-progress.ts'
import { quorumState } from '../../libraries/client/admin/replicas.ts'
import { VERSION } from '../../node/version.ts'
import type { NodeDetail, Nodes } from '../api/cluster.ts'
import { expectPermission, HttpError } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import { int64Of } from './lists.ts'
import { minIsrOf, nodeSummaries } from './placement.ts'
import type { RateCache } from './rates.ts'
import { restartChecks } from './restart-check.ts'
import { settled } from './retries.ts'
import { type NodeQuery, nodeUnion, type UserCluster } from './user-cluster.ts'

/** The APIs whose latency is worth showing. Fetch is left out, because it waits on purpose. */
const TIMED_APIS = ['Produce', 'Metadata', 'OffsetCommit', 'EndTxn']

type NodeStatus = Pick<NodeDetail, 'version' | 'startedAtMs' | 'latency'>

export const nodeStatusQuery = (startedAtMs: number): NodeQuery<object, NodeStatus> => ({
  name: 'node-status',
  answer(_request, node, permissions) {
    const apis = permissions.allows('describe', 'cluster') ? node.server.probe.apis : []
    const latency = apis.flatMap((api) => {
      if (api === undefined || !TIMED_APIS.includes(api.name)) return []
      const requests = api.succeeded + api.failed
      const [p50Ms, p99Ms] = [quantileMs(api.seconds, 0.5), quantileMs(api.seconds, 0.99)]
      return requests === 0 ? [] : [{ api: api.name, requests, p50Ms, p99Ms }]
    })
    return { version: VERSION, startedAtMs, latency }
  },
})

/** Interpolates within a bucket, as Prometheus does. */
function quantileMs({ bounds, counts }: Histogram, quantile: number): number {
  let rank = quantile * counts.reduce((sum, count) => sum + count, 0)
  for (const [at, upper] of bounds.entries()) {
    const count = counts[at]!
    const lower = bounds[at - 1] ?? 0
    if (count > 0 && rank <= count) return 1000 * (lower + ((upper - lower) * rank) / count)
    rank -= count
  }
  return 1000 * bounds.at(-1)!
}

export function nodeHandlers(rates: RateCache, status: NodeQuery<object, NodeStatus>): Handlers {
  return {
    async nodes(_request, { cluster }) {
      expectPermission(cluster.permissions, 'describe', 'cluster')
      const live = cluster.liveNodes
      const [flows, quorum, rebalance, reports] = await Promise.all([
        rates.read(),
        quorumOf(cluster),
        rebalanceOf(cluster),
        Promise.all(live.map((id) => reportOf(cluster, id, status))),
      ])
      const unreachableNodes = nodeUnion(
        flows.unreachableNodes,
        live.filter((_, at) => reports[at]!.roundTripMs === null),
      )
      const summaries = finish(nodeSummaries(cluster, { ...flows, unreachableNodes }))
      const topics = [...cluster.image.topics.values()].map(({ name, partitions }) => {
        return { name, partitions, minIsr: minIsrOf(cluster, name) }
      })
      const checks = restartChecks(summaries, topics, (topic) =>
        cluster.permissions.allows('describe', 'topic', topic),
      )
      const nodes = summaries.map((summary) => ({
        ...summary,
        ...(reports[live.indexOf(summary.id)] ?? NO_REPORT),
        restart: checks.get(summary.id)!,
      }))
      const reassignments = reassignmentsOf(cluster)
      return { nodes, quorum, reassignments, ...rebalance, unreachableNodes }
    },
  }
}

async function rebalanceOf(
  cluster: UserCluster,
): Promise<Pick<Nodes, 'unfinishedMoves' | 'rebalanceProgress'>> {
  if (!storedPlan(cluster.image)) return { unfinishedMoves: 0 }
  const status = await settled(rebalanceStatus(adminRequests(cluster)))
  if (status instanceof HttpError) return { unfinishedMoves: null }
  const unfinishedMoves = status.moves.length
  const work = unfinishedMoves > 0 && (await settled(remainingWork(adminRequests(cluster), status)))
  if (!work || work instanceof HttpError) return { unfinishedMoves }
  const rebalanceProgress = [work.progress, work.obstacle].filter(Boolean).join(', ')
  return { unfinishedMoves, rebalanceProgress }
}

type Report = NodeStatus & Pick<NodeDetail, 'roundTripMs' | 'disks'>

const NO_REPORT: Report = {
  version: null,
  startedAtMs: null,
  roundTripMs: null,
  latency: [],
  disks: [],
}

async function reportOf(
  cluster: UserCluster,
  nodeId: number,
  query: NodeQuery<object, NodeStatus>,
): Promise<Report> {
  const askedMs = cluster.clock.monotonicMs()
  const status = await cluster.ask(nodeId, query, {})
  if (status === undefined) return NO_REPORT
  const roundTripMs = cluster.clock.monotonicMs() - askedMs
  const response = await settled(cluster.request(nodeId, describeLogDirs, 4, { topics: null }))
  const disks = (response instanceof HttpError ? [] : response.results).map((one) => {
    const logs = one.topics.flatMap(({ partitions }) => partitions)
    return {
      directory: one.logDir,
      totalBytes: one.totalBytes < 0 ? null : String(one.totalBytes),
      freeBytes: one.usableBytes < 0 ? null : String(one.usableBytes),
      logBytes: String(logs.reduce((sum, { partitionSize }) => sum + partitionSize, 0)),
      error: one.errorCode === NONE ? null : errorName(one.errorCode),
    }
  })
  return { ...status, roundTripMs, disks }
}

async function quorumOf(cluster: UserCluster): Promise<Nodes['quorum']> {
  const { leaderId } = cluster.node.quorum
  if (leaderId < 0) return null
  const state = await settled(quorumState(adminRequests(cluster), { nodeId: leaderId }))
  if (state instanceof HttpError) return null
  return {
    leader: state.leaderId,
    epoch: state.leaderEpoch,
    highWatermark: String(state.highWatermark),
    voters: state.currentVoters.map(({ replicaId, logEndOffset }) => ({
      id: replicaId,
      lag: int64Of(logEndOffset < 0 ? null : Math.max(0, state.highWatermark - logEndOffset)),
    })),
  }
}

function reassignmentsOf({ image, permissions }: UserCluster): Nodes['reassignments'] {
  return [...image.topics.values()].flatMap(({ name: topic, partitions }) =>
    partitions
      .filter((one) => one.addingReplicas.length + one.removingReplicas.length > 0)
      .filter(() => permissions.allows('describe', 'topic', topic))
      .map(({ index, replicas, addingReplicas: adding, removingReplicas: removing }) => {
        return { topic, partition: index, replicas, adding, removing }
      }),
  )
}
