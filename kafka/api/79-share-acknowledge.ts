/** The handler and required ACLs of ShareAcknowledge. */
import { shareAcknowledge as schema } from '../../base/wire/messages/79-share-acknowledge.ts'
import { isFailure } from '../share-ports.ts'
import { defineApi, type Failure } from './define.ts'
import { checkMember, readerOf } from './share-requests.ts'

export const shareAcknowledge = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId ?? '' }],
    within: [{ to: 'read', on: 'topic' }],
  },
  async handle(context, request) {
    const result =
      checkMember(context, request) ??
      (await context.broker.shareFetches.acknowledge(context, request, readerOf(context)))
    return isFailure(result) ? failed(result) : result
  },
  errorResponse: (_context, _request, failure) => failed(failure),
})

function failed({ errorCode, message }: Failure) {
  return { errorCode, errorMessage: message, responses: [], nodeEndpoints: [] }
}
