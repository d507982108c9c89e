/** The handler and required ACLs of DescribeAcls. */
import { SECURITY_DISABLED } from '../../base/wire/errors.ts'
import { describeAcls as schema } from '../../base/wire/messages/29-describe-acls.ts'
import { defineApi, topLevelError } from './define.ts'

export const describeAcls = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle(context, request) {
    const { authorizer } = context.broker
    if (authorizer !== undefined) return authorizer.describe(request)
    return { errorCode: SECURITY_DISABLED, errorMessage: WITHOUT_AUTHORIZER, resources: [] }
  },
  errorResponse: topLevelError({ resources: [] }),
})

export const WITHOUT_AUTHORIZER = 'No Authorizer is configured: set authorizer.class.name.'
