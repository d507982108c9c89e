/**
 * Lets the admin operations of `libraries/client/admin/` run inside a node, as an HTTP request's
 * user.
 */

import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import { leaderOf } from '../../kafka/metadata/image/image.ts'
import { lookUpEach, type OffsetLookup } from '../../libraries/client/admin/offset-lookup.ts'
import { type AdminRequests, bodyOf, type Target } from '../../libraries/client/admin/requests.ts'
import type { HttpError } from '../server/errors.ts'
import { expected, isTransient, retried } from './retries.ts'
import { CHANGE_TIMEOUT_MS, type UserCluster } from './user-cluster.ts'

/** Failures are HttpError or KafkaError. A change is not repeated, because the user is waiting. */
export function adminRequests(cluster: UserCluster): AdminRequests {
  const nodeOf = (to: Target): number => {
    // Every node forwards requests for the controller.
    if (typeof to === 'string') return cluster.node.settings.nodeId
    if ('nodeId' in to) return to.nodeId
    if ('group' in to) return cluster.coordinator(to.group)
    const { name } = TRANSACTIONS_TOPIC
    const count = cluster.image.topics.get(name)?.partitions.length ?? 1
    return cluster.leader(name, partitionOf(to.transactionalId, count))
  }
  return {
    timeoutMs: CHANGE_TIMEOUT_MS,
    async send(request) {
      const { to, api, newestVersion = Infinity, isChange = false } = request
      const version = Math.min(cluster.versionOf(api), newestVersion)
      return cluster.request(nodeOf(to), api, version, bodyOf(request, version), { isChange })
    },
    leaders: async (topic) =>
      cluster.topic(topic).partitions.map((one) => leaderOf(cluster.image, one)),
    isTemporary: isTransient,
    retried: (attempt, isChange) => (isChange ? attempt() : retried(cluster, attempt)),
  }
}

/** Returns the offset or the error of each partition. */
export async function lookUpOffsets(
  cluster: UserCluster,
  lookup: OffsetLookup,
): Promise<Map<number, number | HttpError>> {
  const results = [...(await lookUpEach(adminRequests(cluster), lookup))]
  return new Map(
    results.map(([index, one]) => [index, typeof one === 'number' ? one : expected(one)]),
  )
}
