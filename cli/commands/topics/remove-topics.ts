/** Deletes topics by name and reports the outcome for each. */
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { deleteTopic, untilDropped } from '../../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { forEach } from '../../outcomes.ts'

export function removeTopics(cluster: Cluster, names: readonly string[]): Promise<void> {
  const requests = remoteRequests(cluster)
  return forEach(names, 'deleted topic', async (name) => {
    await untilDropped(requests, [await deleteTopic(requests, name)])
  })
}
