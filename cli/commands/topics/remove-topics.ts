/** Deletes topics by name and reports the outcome for each. */
import { remoteRequests } from '../../../client/admin/requests.ts'
import { deleteTopic } from '../../../client/admin/topics.ts'
import type { Cluster } from '../../../client/cluster.ts'
import { forEach } from '../../outcomes.ts'

export function removeTopics(cluster: Cluster, names: readonly string[]): Promise<void> {
  return forEach(names, 'deleted topic', async (name) => {
    await deleteTopic(remoteRequests(cluster), name)
  })
}
