/** Checks a command's permissions before it changes anything. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { UserError } from '../../base/errors.ts'
import type { Operation } from '../../base/security/acls.ts'
import {
  allows,
  clusterOperations,
  groupOperations,
  topicOperations,
} from '../../libraries/client/admin/authorized-operations.ts'
import { EXIT } from '../client/session.ts'
import { CONCURRENT_REQUESTS } from './groups.ts'
import { listed, type Side } from './sides.ts'

export interface Needs {
  readonly cluster?: readonly Operation[]
  readonly topics?: Partial<Record<Operation, readonly string[]>>
  /** The groups whose positions are set. */
  readonly groups?: readonly string[]
}

const titleOf = (operation: Operation) => operation[0]!.toUpperCase() + operation.slice(1)

/** Throws a UserError that names every permission that is missing. */
export async function expectPermissions(side: Pick<Side, 'name' | 'requests'>, needs: Needs) {
  const { requests } = side
  const { cluster = [], topics = {}, groups = [] } = needs
  const onCluster = await clusterOperations(requests)
  const onTopics = await topicOperations(requests, Object.values(topics).flat())
  const missing = cluster.flatMap((one) =>
    allows(onCluster, one) ? [] : `${titleOf(one)} on the cluster`,
  )
  for (const [operation, names] of Object.entries(topics) as [Operation, string[]][]) {
    if (operation === 'create' && allows(onCluster, 'create')) continue
    const denied = names.filter((name) => !allows(onTopics.get(name), operation))
    if (denied.length > 0) missing.push(`${titleOf(operation)} on the topics ${listed(denied)}`)
  }
  const denied: string[] = []
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async (group) => {
    if (!allows(await groupOperations(requests, group), 'read')) denied.push(group)
  })
  if (denied.length > 0) missing.push(`Read on the groups ${listed(denied.sort())}`)
  if (missing.length === 0) return
  const message = `in ${side.name}, this user needs ${missing.join('; ')}. Nothing was changed`
  throw new UserError(message, EXIT.denied)
}

/** Returns the names and patterns whose topics a list would omit, whether or not any exists. */
export async function hiddenTopics({ requests }: Side, patterns: readonly string[]) {
  const exampleOf = (pattern: string) => pattern.replaceAll('*', 'odradek-mirror-probe')
  const operations = await topicOperations(requests, patterns.map(exampleOf))
  return patterns.filter((pattern) => !operations.has(exampleOf(pattern)))
}
