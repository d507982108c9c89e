/** Queries the state of the metadata quorum. */

import { quorumState } from '../../libraries/client/admin/replicas.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'

/** Describes the leader, voters and observers of the metadata quorum, as seen by its leader. */
export function quorumOf(cluster: Cluster) {
  const requests = remoteRequests(cluster)
  return requests.retried(() => quorumState(requests))
}
