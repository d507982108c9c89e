/** The handler and required ACLs of QueueJobs. */
import {
  OPERATIONS_MAX,
  queueJobs as schema,
  sizeOf,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { isFailure, SHARE_GROUPS_DISABLED } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'

export const queueJobs = defineApi(schema, {
  requiredAcls: {
    whole: [
      { to: 'describe', on: 'topic', name: ({ topic }) => topic },
      {
        to: 'write',
        on: 'topic',
        name: (one) => (one.operations.length > 0 ? one.topic : undefined),
      },
      { to: 'describe', on: 'group', name: ({ countedGroup }) => countedGroup ?? undefined },
    ],
  },
  async handle({ broker, fetchQuota, permissions }, request) {
    if (!broker.shareGroups.isEnabled) return failed(SHARE_GROUPS_DISABLED)
    const result = await broker.queues!.perform(request, permissions)
    if (isFailure(result)) return failed(result)
    const bytes = request.operations.reduce((sum, one) => sum + sizeOf(one), 0)
    return { ...result, throttleTimeMs: fetchQuota?.produce(bytes) ?? 0 }
  },
  excess: ({ operations }) =>
    operations.length > OPERATIONS_MAX
      ? `A request can have at most ${OPERATIONS_MAX} operations.`
      : undefined,
  errorResponse: (_context, _request, failure) => failed(failure),
})

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, results: [], schedules: [] }
}
