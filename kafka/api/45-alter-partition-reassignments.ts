/** The handler and required ACLs of AlterPartitionReassignments. */

import { alterPartitionReassignments as schema } from '../../base/wire/messages/45-alter-partition-reassignments.ts'
import { type ApiOf, defineApi } from './define.ts'

export const alterPartitionReassignments: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ topics }) => topics.map(({ name }) => name),
  async handle(context, request) {
    const { allowReplicationFactorChange } = request
    const answer = await context.broker.controller.ask(
      alterPartitionReassignments,
      request,
      context,
    )
    return { ...answer, allowReplicationFactorChange }
  },
  errorResponse: (_context, { topics }, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
    responses: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode,
        errorMessage,
      })),
    })),
  }),
})
