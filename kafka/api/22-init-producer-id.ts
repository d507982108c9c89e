// InitProducerId, v0-5
// v2 flexible; v3 epoch bump (KIP-360); v4 PRODUCER_FENCED; v5 transaction version 2
import { CLUSTER_NAME } from '../../security/acls.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  INVALID_REQUEST,
} from '../../wire/errors.ts'
import {
  type InitProducerIdResponse,
  request,
  response,
} from '../../wire/messages/22-init-producer-id.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/22-init-producer-id.ts'

export const initProducerId = defineApi({
  key: 22,
  name: 'InitProducerId',
  versions: [0, 5],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: {
    whole: [
      {
        to: 'write',
        on: 'transactionalId',
        name: ({ transactionalId }) => transactionalId ?? undefined,
      },
      {
        to: 'idempotentWrite',
        on: 'cluster',
        name: ({ transactionalId }) => (transactionalId === null ? CLUSTER_NAME : undefined),
        or: [{ to: 'write', on: 'topic', name: 'any' }],
      },
    ],
  },
  async handle(context, request) {
    if (request.transactionalId === '') return errorResult(INVALID_REQUEST)
    // The producer ID and epoch must be given together or not at all (KIP-360).
    if ((request.producerId === -1) !== (request.producerEpoch === -1)) {
      return errorResult(INVALID_REQUEST)
    }
    const { transactionalId } = request
    if (transactionalId !== null) {
      return context.broker.transactions.initProducerId(context, { ...request, transactionalId })
    }
    const answer = await context.broker.producers.initProducerId(context, request)
    // A producer without a transactional ID has no coordinator to find, so tell it to wait.
    return answer.errorCode === COORDINATOR_NOT_AVAILABLE
      ? errorResult(COORDINATOR_LOAD_IN_PROGRESS)
      : answer
  },
  // All producers retry this error, and some retry no other InitProducerId error.
  unavailableCode: COORDINATOR_LOAD_IN_PROGRESS,
  errorResponse: (_context, _request, { errorCode }) => errorResult(errorCode),
})

function errorResult(errorCode: number): InitProducerIdResponse {
  return { errorCode, producerId: -1, producerEpoch: -1 }
}
