/** The handler and required ACLs of LeaveGroup. */
import { NONE } from '../../base/wire/errors.ts'
import { leaveGroup as schema } from '../../base/wire/messages/13-leave-group.ts'
import { defineApi } from './define.ts'

export const leaveGroup = defineApi(schema, {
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
