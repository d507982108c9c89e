/** The handler and required ACLs of AlterMirror. */
import { type AlterMirrorRequest, alterMirror as schema } from '../../base/wire/messages/mirror.ts'
import { backupFailure } from './1001-describe-backups.ts'
import { defineApi } from './define.ts'

const TOPICS_MAX = 10_000
const SECURITY_BYTES_MAX = 512 * 1024

export const alterMirror = defineApi(schema, {
  // Whoever may alter the cluster may also create ACLs, and so has access to every topic.
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ action, topics }) => [action, ...topics.map(({ name }) => name)],
  handle: ({ broker }, request) => broker.mirror!.alter(decoded(request)),
  excess({ topics, security }) {
    if (topics.length > TOPICS_MAX) return `A request can name at most ${TOPICS_MAX} topics.`
    if (security.length <= SECURITY_BYTES_MAX) return undefined
    return `The source's certificates and credentials exceed ${SECURITY_BYTES_MAX} bytes.`
  },
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})

/** The arrays of a large request are decoded lazily, and could not be passed on as JSON. */
function decoded(request: AlterMirrorRequest): AlterMirrorRequest {
  return {
    ...request,
    anchors: [...request.anchors],
    sources: request.sources.map(({ bootstrap, include, exclude, ...rest }) => {
      return { ...rest, bootstrap: [...bootstrap], include: [...include], exclude: [...exclude] }
    }),
    topics: request.topics.map((one) => ({
      ...one,
      configs: [...one.configs],
      ranges: [...one.ranges],
    })),
    groups: request.groups.map((group) => ({
      ...group,
      topics: group.topics.map(({ name, partitions }) => ({ name, partitions: [...partitions] })),
    })),
  }
}
