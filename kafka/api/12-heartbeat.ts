/** The handler and required ACLs of Heartbeat. */
import { heartbeat as schema } from '../../base/wire/messages/12-heartbeat.ts'
import { defineApi } from './define.ts'

export const heartbeat = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }] },
  handle: (context, request) => context.broker.groups.heartbeat(context, request),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
