// ListGroups, v0-5
// v3 flexible; v4 filter by state (KIP-518); v5 filter by type (KIP-848)
import { defineApi } from './define.ts'
import { request, response } from './messages/16-list-groups.ts'

export type * from './messages/16-list-groups.ts'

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
  async handle(context, request) {
    const answer = await context.broker.groups.listGroups(context, request)
    const { permissions } = context
    if (permissions.allows('describe', 'cluster')) return answer
    const groups = answer.groups.filter(({ groupId }) => {
      return permissions.allows('describe', 'group', groupId)
    })
    return { ...answer, groups }
  },
})
