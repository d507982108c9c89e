/** The handler and required ACLs of DescribeClientQuotas. */
import { describeClientQuotas as schema } from '../../base/wire/messages/48-describe-client-quotas.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

export const describeClientQuotas: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describeConfigs', on: 'cluster' }] },
  handle: ({ broker }, request) => broker.quotas.describe(request),
  errorResponse: topLevelError({ entries: null }),
})
