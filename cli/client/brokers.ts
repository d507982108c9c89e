/** Finds out which nodes a cluster has, and which of them are down or cut off. */

import { hostPort } from '../../base/address.ts'
import { UserError } from '../../base/errors.ts'
import { type ClusterDescription, describeNodes } from '../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { isCutOff, viewAt } from '../../libraries/client/majority.ts'

/**
 * Returns the cluster ID and all brokers, including fenced ones. Without a controller, dead brokers
 * are not fenced, so each broker is then contacted directly.
 */
export async function brokersOf(cluster: Cluster) {
  const response = await describeNodes(remoteRequests(cluster))
  if (response.controllerId >= 0) return response
  const brokers = await Promise.all(
    [...response.brokers].map(async (one) => {
      const isSilent = (await viewAt(cluster.deps, cluster.options, hostPort(one))) === undefined
      return { ...one, isFenced: isSilent }
    }),
  )
  return { ...response, brokers }
}

/** Returns every registered node, including those that lack the client's listener. */
export async function registeredNodes(cluster: Cluster) {
  const { brokers, unlistedNodes } = await brokersOf(cluster)
  return [
    ...brokers.map(({ brokerId: id, isFenced }) => ({ id, isFenced })),
    ...unlistedNodes.map(({ nodeId: id, isFenced }) => ({ id, isFenced })),
  ]
}

/**
 * Throws UserError if any of the nodes is running and cut off, so that its records are not lost.
 */
export async function expectNotIsolated(cluster: Cluster, ids: readonly number[]): Promise<void> {
  const brokers = (await describeNodes(remoteRequests(cluster))).brokers.filter(({ brokerId }) =>
    ids.includes(brokerId),
  )
  const responding = await respondingFenced(cluster, brokers)
  const isolated = [...responding.keys()].filter((id) => responding.get(id) === 'isolated')
  if (isolated.length === 0) return
  throw new UserError(
    `these nodes are not lost, but running and cut off from the quorum: ${isolated.join(', ')}. ` +
      'Repair the network, which loses no records, or stop them to give up their records',
  )
}

/** Returns the fenced brokers that respond. Those that know no controller are isolated. */
export async function respondingFenced(
  { deps, options }: Cluster,
  brokers: ClusterDescription['brokers'],
): Promise<Map<number, 'fenced' | 'isolated'>> {
  const fenced = brokers.filter(({ isFenced }) => isFenced)
  const views = await Promise.all(fenced.map((one) => viewAt(deps, options, hostPort(one))))
  return new Map(
    fenced.flatMap(({ brokerId }, at) =>
      views[at] === undefined ? [] : [[brokerId, isCutOff(views[at]) ? 'isolated' : 'fenced']],
    ),
  )
}
