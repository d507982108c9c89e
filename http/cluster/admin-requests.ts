/** Lets the admin operations of `client/admin/` run inside a node, as an HTTP request's user. */
import { type AdminRequests, bodyOf, type Target } from '../../client/admin/requests.ts'
import { leaderOf } from '../../metadata/image/image.ts'
import { retried } from './offsets.ts'
import { CHANGE_TIMEOUT_MS, type UserCluster } from './user-cluster.ts'

/** Failures are HttpError or KafkaError. A change is not repeated, because the user is waiting. */
export function adminRequests(cluster: UserCluster): AdminRequests {
  const nodeOf = (to: Target): number => {
    // Every node forwards requests for the controller.
    if (typeof to === 'string') return cluster.node.settings.nodeId
    return 'nodeId' in to ? to.nodeId : cluster.coordinator(to.group)
  }
  return {
    timeoutMs: CHANGE_TIMEOUT_MS,
    async send(request) {
      const { to, api, newestVersion = Infinity, isChange } = request
      const version = Math.min(api.versions[1], newestVersion)
      return cluster[isChange ? 'change' : 'read'](
        nodeOf(to),
        api,
        version,
        bodyOf(request, version),
      )
    },
    leaders: async (topic) =>
      cluster.topic(topic).partitions.map((one) => leaderOf(cluster.image, one)),
    retried: (attempt, isChange) => (isChange ? attempt() : retried(cluster, attempt)),
  }
}
