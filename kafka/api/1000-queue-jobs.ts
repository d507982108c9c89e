/** The handler and required ACLs of QueueJobs. */
import {
  AWAIT,
  FINISH,
  OPERATIONS_MAX,
  OUTCOME,
  type QueueJobsRequest,
  queueJobs as schema,
  sizeOf,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { isFailure, SHARE_GROUPS_DISABLED } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'

/** The operations that a reader of the queue may send too. */
const OF_READERS = [FINISH, OUTCOME, AWAIT]

const topicIf =
  (test: (kind: number) => boolean) =>
  ({ topic, operations }: QueueJobsRequest) =>
    operations.some(({ kind }) => test(kind)) ? topic : undefined
const ofOutcomes = topicIf((kind) => kind === OUTCOME || kind === AWAIT)
const ofWorkers = topicIf((kind) => kind === FINISH)

export const queueJobs = defineApi(schema, {
  requiredAcls: {
    whole: [
      { to: 'describe', on: 'topic', name: ({ topic }) => topic },
      { to: 'write', on: 'topic', name: topicIf((kind) => !OF_READERS.includes(kind)) },
      {
        to: 'write',
        on: 'topic',
        name: ofOutcomes,
        or: [{ to: 'read', on: 'topic', name: ofOutcomes }],
      },
      { to: 'read', on: 'topic', name: ofWorkers },
      { to: 'read', on: 'group', name: ({ workerGroup }) => workerGroup ?? undefined },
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
