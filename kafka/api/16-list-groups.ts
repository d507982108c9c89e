// ListGroups, v0-5
// v3 flexible; v4 filter by state (KIP-518); v5 filter by type (KIP-848)

import { request, response } from '../../wire/messages/16-list-groups.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/16-list-groups.ts'

export const listGroups = defineApi({
  key: 16,
  name: 'ListGroups',
  versions: [0, 5],
  flexibleSince: 3,
  request,
  response,
  requiredAcls: {
    within: [
      { to: 'describe', on: 'cluster' },
      { to: 'describe', on: 'group' },
    ],
  },
  handle(context, request) {
    const { permissions } = context
    const seesAll = permissions.allows('describe', 'cluster')
    return context.broker.groups.listGroups(context, request, (groupId) => {
      return seesAll || permissions.allows('describe', 'group', groupId)
    })
  },
})
