// DescribeClientQuotas, v0-1
// v1 flexible

import { request, response } from '../../wire/messages/48-describe-client-quotas.ts'
import { type Api, defineApi } from './define.ts'

export type * from '../../wire/messages/48-describe-client-quotas.ts'

export const describeClientQuotas: Api<typeof request, typeof response> = defineApi({
  key: 48,
  name: 'DescribeClientQuotas',
  versions: [0, 1],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describeConfigs', on: 'cluster' }] },
  handle: ({ broker }, request) => broker.quotas.describe(request),
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    entries: null,
  }),
})
