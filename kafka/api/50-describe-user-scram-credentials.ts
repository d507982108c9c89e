/** The handler and required ACLs of DescribeUserScramCredentials. */
import { describeUserScramCredentials as schema } from '../../base/wire/messages/50-describe-user-scram-credentials.ts'
import { defineApi, topLevelError } from './define.ts'

export const describeUserScramCredentials = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker }, request) => broker.users.describe(request),
  errorResponse: topLevelError({ results: [] }),
})
