/** Describes the cluster's mirror. */
import { summaryOf } from '../../base/wire/messages/mirror.ts'
import { mirrorOf } from '../../kafka/metadata/image/mirror.ts'
import { mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { expectPermission } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'

const NO_MIRROR = { source: null, sourceError: null, topics: [] }

export const MIRROR_HANDLERS: Handlers = {
  async mirror(_request, { cluster }) {
    if (mirrorOf(cluster.image) === undefined) return NO_MIRROR
    expectPermission(cluster.permissions, 'describe', 'cluster')
    const status = await mirrorStatus(adminRequests(cluster), true)
    if (status === null) return NO_MIRROR
    const topics = status.topics.map((topic) => {
      const { lag, ...summary } = summaryOf(status, topic)
      return { ...summary, lag: lag === null ? null : String(lag) }
    })
    return { source: status.source.bootstrap.join(','), sourceError: status.sourceError, topics }
  },
}
