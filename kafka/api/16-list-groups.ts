/** The handler and required ACLs of ListGroups. */
import { listGroups as schema } from '../../base/wire/messages/16-list-groups.ts'
import { defineApi } from './define.ts'

export const listGroups = defineApi(schema, {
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
