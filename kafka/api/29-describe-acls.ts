// DescribeAcls, v1-3
// v1 resource patterns (KIP-290); v2 flexible; v3 user resources (KIP-373)
import { SECURITY_DISABLED } from '../../wire/errors.ts'
import { request, response } from '../../wire/messages/29-describe-acls.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/29-describe-acls.ts'

export const describeAcls = defineApi({
  key: 29,
  name: 'DescribeAcls',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle(context, request) {
    const { authorizer } = context.broker
    if (authorizer !== undefined) return authorizer.describe(request)
    return { errorCode: SECURITY_DISABLED, errorMessage: WITHOUT_AUTHORIZER, resources: [] }
  },
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    resources: [],
  }),
})

export const WITHOUT_AUTHORIZER = 'No Authorizer is configured: set authorizer.class.name.'
