// JoinGroup, v0-9
// v1 rebalance timeout; v4 member id required (KIP-394); v5 static members (KIP-345); v6 flexible;
// v7 protocol type; v8 reason (KIP-800); v9 skip assignment

import { request, response } from '../../wire/messages/11-join-group.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/11-join-group.ts'

export const joinGroup = defineApi({
  key: 11,
  name: 'JoinGroup',
  versions: [0, 9],
  flexibleSince: 6,
  request,
  response,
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
