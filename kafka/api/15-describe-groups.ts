/** The handler and required ACLs of DescribeGroups. */
import { GROUP_ID_NOT_FOUND, NONE } from '../../base/wire/errors.ts'
import { describeGroups as schema } from '../../base/wire/messages/15-describe-groups.ts'
import { NOT_REQUESTED, operationsOn } from './authorized-operations.ts'
import { defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export const describeGroups = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'groups',
        answers: 'groups',
        needs: [{ to: 'describe', on: 'group', name: (group) => group }],
      },
    ],
  },
  async handle(context, request) {
    const response = await context.broker.groups.describeGroups(context, request)
    const hasMissingError = context.apiVersion >= 6
    return {
      ...response,
      groups: response.groups.map((group) => {
        const isMissing = group.errorCode === GROUP_ID_NOT_FOUND
        const errorCode = isMissing && !hasMissingError ? NONE : group.errorCode
        const isAllowed = request.includeAuthorizedOperations && errorCode === NONE
        return {
          ...group,
          errorCode,
          errorMessage: hasMissingError ? group.errorMessage : null,
          authorizedOperations: isAllowed
            ? operationsOn(context.permissions, 'group', group.groupId)
            : NOT_REQUESTED,
        }
      }),
    }
  },
  excess: ({ groups }) => excessRepeats('groups', groups),
  portions: { list: 'groups', results: 'groups', duplicates: 'limited' },
  errorResponse: (_context, { groups }, { errorCode }) => ({
    groups: groups.map((groupId) => ({
      errorCode,
      groupId,
      groupState: '',
      protocolType: '',
      protocolData: '',
      members: [],
    })),
  }),
})
