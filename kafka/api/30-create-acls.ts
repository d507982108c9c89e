/** The handler and required ACLs of CreateAcls. */
import { type Acl, aclWords } from '../../base/security/acls.ts'
import { SECURITY_DISABLED } from '../../base/wire/errors.ts'
import {
  type CreateAclsRequest,
  createAcls as schema,
} from '../../base/wire/messages/30-create-acls.ts'
import { WITHOUT_AUTHORIZER } from './29-describe-acls.ts'
import { type ApiOf, defineApi, type Failure } from './define.ts'

export function aclOf(creation: CreateAclsRequest['creations'][number]): Acl {
  const { resourceType, resourceName, principal, host, operation, permissionType } = creation
  const patternType = creation.resourcePatternType
  return { resourceType, resourceName, principal, host, operation, permissionType, patternType }
}

export const createAcls: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ creations }) =>
    creations.map((creation) => Object.values(aclWords(aclOf(creation))).join(' ')),
  handle(context, request) {
    const { authorizer, controller } = context.broker
    if (authorizer !== undefined) return controller.ask(createAcls, request, context)
    return errorResponse(request, { errorCode: SECURITY_DISABLED, message: WITHOUT_AUTHORIZER })
  },
  errorResponse: (_context, request, failure) => errorResponse(request, failure),
})

function errorResponse(
  { creations }: CreateAclsRequest,
  { errorCode, message: errorMessage }: Failure,
) {
  return { results: creations.map(() => ({ errorCode, errorMessage })) }
}
