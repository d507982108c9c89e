// Heartbeat, v0-4
// v3 static members (KIP-345); v4 flexible

import { request, response } from '../../wire/messages/12-heartbeat.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/12-heartbeat.ts'

export const heartbeat = defineApi({
  key: 12,
  name: 'Heartbeat',
  versions: [0, 4],
  flexibleSince: 4,
  request,
  response,
  requiredAcls: { whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }] },
  handle: (context, request) => context.broker.groups.heartbeat(context, request),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
