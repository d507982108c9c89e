/** The handler and required ACLs of ShareFetch. */
import {
  type ShareFetchRequest,
  shareFetch as schema,
} from '../../base/wire/messages/78-share-fetch.ts'
import { isFailure } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'
import { checkMember, invalid, readerOf } from './share-requests.ts'

export const shareFetch = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId ?? '' }],
    within: [{ to: 'read', on: 'topic' }],
  },
  async handle(context, request) {
    const result =
      checkMember(context, request) ??
      check(request) ??
      (await context.broker.shareFetches.fetch(context, request, readerOf(context)))
    if (isFailure(result)) return failed(result)
    if (context.fetchQuota === undefined) return result
    const partitions = result.responses.flatMap((topic) => topic.partitions)
    const bytes = partitions.reduce((sum, { records }) => sum + records.length, 0)
    const throttleTimeMs = context.fetchQuota.shareFetch(bytes)
    if (throttleTimeMs > 0) context.broker.shareFetches.extendLocks(request, throttleTimeMs)
    return { ...result, throttleTimeMs }
  },
  errorResponse: (_context, _request, failure) => failed(failure),
})

function check(request: ShareFetchRequest): Failure | undefined {
  const { shareSessionEpoch, topics, shareAcquireMode, isRenewAck } = request
  const hasAcknowledgements = () =>
    topics.some(({ partitions }) => partitions.some((one) => one.acknowledgementBatches.length > 0))
  if (shareSessionEpoch === 0 && hasAcknowledgements()) {
    return invalid('The request that opens a share session must not acknowledge records.')
  }
  if (shareAcquireMode !== 0 && shareAcquireMode !== 1) {
    return invalid(`Unknown acquire mode ${shareAcquireMode}.`)
  }
  const { maxWaitMs, minBytes, maxBytes, maxRecords } = request
  if (isRenewAck && [maxWaitMs, minBytes, maxBytes, maxRecords].some((limit) => limit !== 0)) {
    return invalid('With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0.')
  }
  return undefined
}

function failed({ errorCode, message }: Failure) {
  const empty = { acquisitionLockTimeoutMs: 0, responses: [], nodeEndpoints: [] }
  return { errorCode, errorMessage: message, ...empty }
}
