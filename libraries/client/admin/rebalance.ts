/** The requests that plan, start, follow and cancel a rebalance, which the controller runs. */
import { UserError } from '../../../base/errors.ts'

import { metadata } from '../../../base/wire/messages/03-metadata.ts'

import { describeLogDirs } from '../../../base/wire/messages/35-describe-log-dirs.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from '../../../base/wire/messages/46-list-partition-reassignments.ts'
import type {
  RebalanceChange,
  RebalancePlan,
  RebalancePlanRequest,
  RebalanceStatus,
} from '../../../base/wire/messages/rebalance.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

/** The bytes per second that each node may send and receive, unless the user chooses a rate. */
export const DEFAULT_THROTTLE_RATE = 10_000_000

export type Goal = Pick<RebalancePlanRequest, 'leavingNodes' | 'joiningNodes'> & {
  readonly goal: 'rebalance' | 'empty'
  readonly replicationFactor: number
}

function supported<T extends { readonly isSupported: boolean }>(response: T): T {
  if (response.isSupported) return response
  throw new UserError('the cluster cannot plan a rebalance, because it does not run Odradek', 1, {
    code: 'unsupported',
  })
}

/** Changes nothing. Throws UserError if the goal cannot be reached. */
export async function planRebalance(requests: AdminRequests, goal: Goal): Promise<RebalancePlan> {
  const plan = await tryPlanning(requests, goal)
  if (plan.obstacle !== '') throw new UserError(plan.obstacle, 1, { code: 'conflict' })
  return plan
}

/** Like `planRebalance`, but returns the obstacle in the plan. */
export async function tryPlanning(requests: AdminRequests, goal: Goal): Promise<RebalancePlan> {
  const { replicas, disks } = await diskUsage(requests)
  const sizes = [...replicas].map(([topic, partitions]) => {
    const sizesBytes = Array.from(partitions, (byNode) => Math.max(0, ...(byNode?.values() ?? [])))
    return { topic, sizesBytes }
  })
  return supported((await list(requests, { plan: { ...goal, sizes, disks } })).plan)
}

/** Like `tryPlanning`, but as if all partitions were empty. */
export async function planByCounts(requests: AdminRequests, goal: Goal): Promise<RebalancePlan> {
  return supported((await list(requests, { plan: { ...goal, sizes: [], disks: [] } })).plan)
}

/** Returns a status without moves if the cluster does not support rebalancing. */
export async function rebalanceStatus(requests: AdminRequests): Promise<RebalanceStatus> {
  return (await list(requests, { includeRebalance: true })).rebalance
}

function list(
  requests: AdminRequests,
  fields: { plan?: RebalancePlanRequest; includeRebalance?: boolean },
) {
  const api = listPartitionReassignments
  const body = { timeoutMs: requests.timeoutMs, topics: [], ...fields }
  return ask(requests, { to: 'controller', api, body }, (response) => succeeded(response, api.name))
}

/** Replaces the rebalance in progress. */
export async function startRebalance(
  requests: AdminRequests,
  plan: Omit<RebalanceChange, 'action'>,
): Promise<void> {
  await change(requests, { ...plan, action: 'start' })
}

/** Returns the number of cancelled moves. */
export function cancelRebalance(requests: AdminRequests): Promise<number> {
  const nothing = { throttleBytesPerSecond: 0, moves: [], leavingNodes: [], joiningNodes: [] }
  return change(requests, { ...nothing, action: 'cancel' })
}

async function change(requests: AdminRequests, rebalance: RebalanceChange): Promise<number> {
  const api = alterPartitionReassignments
  const body = { timeoutMs: requests.timeoutMs, topics: [], rebalance }
  const request = { to: 'controller', api, body, isChange: true } as const
  const response = await ask(requests, request, (one) => succeeded(one, api.name))
  return supported(response.rebalance).moveCount
}

export interface DiskUsage {
  /** The size of each replica: by topic, partition index and node. */
  readonly replicas: ReadonlyMap<string, readonly (ReadonlyMap<number, number> | undefined)[]>
  readonly disks: RebalancePlanRequest['disks']
}

/** Asks every live node. A node that does not respond is left out. */
export async function diskUsage(requests: AdminRequests): Promise<DiskUsage> {
  const replicas = new Map<string, Map<number, number>[]>()
  const disks: { nodeId: number; freeBytes: number }[] = []
  const askNode = async (nodeId: number) => {
    const request = { to: { nodeId }, api: describeLogDirs, body: { topics: null } }
    const { results } = succeeded(await requests.send(request), `log directories of node ${nodeId}`)
    const free = results.map(({ usableBytes }) => usableBytes).filter((bytes) => bytes >= 0)
    if (free.length > 0) disks.push({ nodeId, freeBytes: free.reduce((sum, bytes) => sum + bytes) })
    for (const { name, partitions } of results.flatMap(({ topics }) => topics)) {
      const sizes = replicas.getOrInsert(name, [])
      for (const { partitionIndex: index, partitionSize, isFutureKey } of partitions) {
        if (!isFutureKey) sizes[index] = (sizes[index] ?? new Map()).set(nodeId, partitionSize)
      }
    }
  }
  const body = { topics: [], allowAutoTopicCreation: false }
  const brokers = await ask(requests, { to: 'any', api: metadata, body }, (one) => one.brokers)
  await Promise.all(
    brokers.map(({ nodeId }) =>
      askNode(nodeId).catch((error: unknown) => {
        if (!requests.isTemporary(error)) throw error
      }),
    ),
  )
  return { replicas, disks }
}
