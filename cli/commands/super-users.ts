/** Reads the cluster's `super.users`, for the warnings of the `acl` and `user` commands. */

import type { Cluster } from '../../client/cluster.ts'
import { describeConfigs } from '../../kafka/api/32-describe-configs.ts'
import { RESOURCE } from '../../metadata/image/image.ts'
import { NONE } from '../../wire/errors.ts'

/** Returns the super users of one broker, or undefined if the client cannot read its settings. */
export async function superUsersOf(cluster: Cluster): Promise<ReadonlySet<string> | undefined> {
  const [broker] = (await cluster.metadata([])).brokers
  if (broker === undefined) return undefined
  const resource = { resourceType: RESOURCE.broker, resourceName: String(broker.nodeId) }
  const { results } = await cluster.request(broker.nodeId, describeConfigs, {
    resources: [{ ...resource, configurationKeys: ['super.users'] }],
    includeSynonyms: false,
  })
  if (results[0]?.errorCode !== NONE) return undefined
  const principals = (results[0].configs[0]?.value ?? '').split(';').map((one) => one.trim())
  return new Set(principals.filter((one) => one !== ''))
}
