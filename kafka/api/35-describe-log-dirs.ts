// DescribeLogDirs, v1-5
// v2 flexible; v3 top-level error; v4 volume sizes (KIP-827); v5 cordoned directories (KIP-1066)

import { request, response } from '../../wire/messages/35-describe-log-dirs.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/35-describe-log-dirs.ts'

export const describeLogDirs = defineApi({
  key: 35,
  name: 'DescribeLogDirs',
  versions: [1, 5],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: (context, request) => context.broker.cluster.describeLogDirs(context, request),
  errorResponse: ({ apiVersion }, _request, { errorCode }) => ({
    ...(apiVersion >= 3 && { errorCode }),
    results: [],
  }),
})
