/** The handler and required ACLs of InitProducerId. */
import { CLUSTER_NAME } from '../../base/security/acls.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  INVALID_REQUEST,
} from '../../base/wire/errors.ts'
import {
  type InitProducerIdResponse,
  initProducerId as schema,
} from '../../base/wire/messages/22-init-producer-id.ts'
import { defineApi } from './define.ts'

export const initProducerId = defineApi(schema, {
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
