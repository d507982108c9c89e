/** The handler and required ACLs of JoinGroup. */
import { joinGroup as schema } from '../../base/wire/messages/11-join-group.ts'
import { defineApi } from './define.ts'

export const joinGroup = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }] },
  async handle(context, request) {
    const { apiVersion } = context
    // v0 has no rebalance timeout, so the session timeout is used for both.
    const rebalanceTimeoutMs =
      apiVersion === 0 ? request.sessionTimeoutMs : request.rebalanceTimeoutMs
    const response = await context.broker.groups.joinGroup(context, {
      ...request,
      rebalanceTimeoutMs,
    })
    return apiVersion >= 7 ? response : { ...response, protocolName: response.protocolName ?? '' }
  },
  errorResponse: ({ apiVersion }, _request, { errorCode }) => ({
    errorCode,
    protocolName: apiVersion >= 7 ? null : '',
    leader: '',
    memberId: '',
    members: [],
  }),
})
