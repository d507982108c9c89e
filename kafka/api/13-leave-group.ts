// LeaveGroup, v0-5
// v3 many members (KIP-345); v4 flexible; v5 reason (KIP-800)
import { NONE } from '../../wire/errors.ts'
import { request, response } from '../../wire/messages/13-leave-group.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/13-leave-group.ts'

export const leaveGroup = defineApi({
  key: 13,
  name: 'LeaveGroup',
  versions: [0, 5],
  flexibleSince: 4,
  request,
  response,
  requiredAcls: { whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }] },
  async handle(context, request) {
    if (context.apiVersion >= 3) return context.broker.groups.leaveGroup(context, request)
    const { throttleTimeMs, errorCode, members } = await context.broker.groups.leaveGroup(context, {
      ...request,
      members: [{ memberId: request.memberId, groupInstanceId: null, reason: null }],
    })
    return {
      throttleTimeMs,
      errorCode: errorCode === NONE ? (members?.[0]?.errorCode ?? NONE) : errorCode,
    }
  },
  errorResponse: ({ apiVersion }, _request, { errorCode }) => ({
    errorCode,
    ...(apiVersion >= 3 && { members: [] }),
  }),
})
