/** The handler and required ACLs of ListPartitionReassignments. */

import { listPartitionReassignments as schema } from '../../base/wire/messages/46-list-partition-reassignments.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export const listPartitionReassignments: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: (context, request) =>
    context.broker.controller.ask(listPartitionReassignments, request, context),
  excess: ({ topics }) => excessRepeats('topics', topics?.map(({ name }) => name) ?? []),
  errorResponse: topLevelError({ topics: [] }),
})
