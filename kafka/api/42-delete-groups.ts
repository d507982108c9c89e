/** The handler and required ACLs of DeleteGroups. */
import { deleteGroups as schema } from '../../base/wire/messages/42-delete-groups.ts'
import { defineApi } from './define.ts'

export const deleteGroups = defineApi(schema, {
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
  portions: { list: 'groupsNames', results: 'results', duplicates: 'dropped' },
  errorResponse: (_context, { groupsNames }, { errorCode, message: errorMessage }) => ({
    results: groupsNames.map((groupId) => ({ groupId, errorCode, errorMessage })),
  }),
})
