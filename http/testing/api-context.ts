/** The context of a handler that a test calls directly. */
import type { UserCluster } from '../cluster/user-cluster.ts'
import type { ApiContext } from '../server/handlers.ts'

export function contextOf(cluster: UserCluster, showsRecords: boolean): ApiContext {
  const controller = new AbortController()
  const { permissions, user } = cluster
  return {
    cluster,
    permissions,
    showsRecords,
    principal: user.principal,
    account: user.principal,
    signal: controller.signal,
    abort: (reason) => controller.abort(reason),
  }
}
