// DeleteGroups, v0-2
// v2 flexible

import { request, response } from '../../wire/messages/42-delete-groups.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/42-delete-groups.ts'

export const deleteGroups = defineApi({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: {
    parts: [
      {
        list: 'groupsNames',
        answers: 'results',
        needs: [{ to: 'delete', on: 'group', name: (group) => group }],
      },
    ],
  },
  handle: (context, request) => context.broker.groups.deleteGroups(context, request),
  errorResponse: (_context, { groupsNames }, { errorCode }) => ({
    results: groupsNames.map((groupId) => ({ groupId, errorCode })),
  }),
})
