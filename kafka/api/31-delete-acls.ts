/** The handler and required ACLs of DeleteAcls. */
import { type AclFilter, aclWords } from '../../base/security/acls.ts'
import { SECURITY_DISABLED } from '../../base/wire/errors.ts'
import {
  type DeleteAclsRequest,
  deleteAcls as schema,
} from '../../base/wire/messages/31-delete-acls.ts'
import { WITHOUT_AUTHORIZER } from './29-describe-acls.ts'
import { type ApiOf, defineApi, type Failure } from './define.ts'

export const deleteAcls: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ filters }) =>
    filters.map((filter) => Object.values(aclWords(filterOf(filter))).join(' ')),
  handle(context, request) {
    const { authorizer, controller } = context.broker
    if (authorizer !== undefined) return controller.ask(deleteAcls, request, context)
    return errorResponse(request, { errorCode: SECURITY_DISABLED, message: WITHOUT_AUTHORIZER })
  },
  errorResponse: (_context, request, failure) => errorResponse(request, failure),
})

function errorResponse(
  { filters }: DeleteAclsRequest,
  { errorCode, message: errorMessage }: Failure,
) {
  return { filterResults: filters.map(() => ({ errorCode, errorMessage, matchingAcls: [] })) }
}

/** Converts a filter from the request to an AclFilter. */
export function filterOf(asked: DeleteAclsRequest['filters'][number]): AclFilter {
  return {
    resourceType: asked.resourceTypeFilter,
    resourceName: asked.resourceNameFilter,
    patternType: asked.patternTypeFilter,
    principal: asked.principalFilter,
    host: asked.hostFilter,
    operation: asked.operation,
    permissionType: asked.permissionType,
  }
}
