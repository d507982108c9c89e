// DeleteAcls, v1-3
// v1 resource patterns (KIP-290); v2 flexible; v3 user resources (KIP-373)
import { type AclFilter, aclWords } from '../../security/acls.ts'
import { SECURITY_DISABLED } from '../../wire/errors.ts'
import {
  array,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { WITHOUT_AUTHORIZER } from './29-describe-acls.ts'
import { type Api, defineApi, type Failure } from './define.ts'

const request = struct({
  filters: array({
    resourceTypeFilter: int8(),
    resourceNameFilter: nullableString(),
    patternTypeFilter: int8({ default: 3 }),
    principalFilter: nullableString(),
    hostFilter: nullableString(),
    operation: int8(),
    permissionType: int8(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  filterResults: array({
    errorCode: int16(),
    errorMessage: nullableString(),
    matchingAcls: array({
      errorCode: int16(),
      errorMessage: nullableString(),
      resourceType: int8(),
      resourceName: string(),
      patternType: int8({ default: 3 }),
      principal: string(),
      host: string(),
      operation: int8(),
      permissionType: int8(),
    }),
  }),
})

export type DeleteAclsRequest = Infer<typeof request>
export type DeleteAclsResponse = Written<typeof response>

export const deleteAcls: Api<typeof request, typeof response> = defineApi({
  key: 31,
  name: 'DeleteAcls',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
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
