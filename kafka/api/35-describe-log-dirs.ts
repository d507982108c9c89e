/** The handler and required ACLs of DescribeLogDirs. */
import { describeLogDirs as schema } from '../../base/wire/messages/35-describe-log-dirs.ts'
import { defineApi } from './define.ts'

export const describeLogDirs = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: (context, request) => context.broker.cluster.describeLogDirs(context, request),
  errorResponse: ({ apiVersion }, _request, { errorCode }) => ({
    ...(apiVersion >= 3 && { errorCode }),
    results: [],
  }),
})
