/** Reads the cluster's `super.users`, for the warnings of the `acl` and `user` commands. */

import { readConfigs } from '../../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { KafkaError } from '../../../libraries/client/errors.ts'

/** Returns the super users of one broker, or undefined if the client cannot read its settings. */
export async function superUsersOf(cluster: Cluster): Promise<ReadonlySet<string> | undefined> {
  const [broker] = (await cluster.metadata([])).brokers
  if (broker === undefined) return undefined
  try {
    const configs = await readConfigs(remoteRequests(cluster), { broker: broker.nodeId })
    const principals = (configs.get('super.users')?.value ?? '').split(';').map((one) => one.trim())
    return new Set(principals.filter((one) => one !== ''))
  } catch (error) {
    if (error instanceof KafkaError) return undefined
    throw error
  }
}
