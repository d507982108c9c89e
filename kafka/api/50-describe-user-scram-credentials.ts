/** The handler and required ACLs of DescribeUserScramCredentials. */
import { describeUserScramCredentials as schema } from '../../base/wire/messages/50-describe-user-scram-credentials.ts'
import { defineApi } from './define.ts'

export const describeUserScramCredentials = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker }, request) => broker.users.describe(request),
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    results: [],
  }),
})
