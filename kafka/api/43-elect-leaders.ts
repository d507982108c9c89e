/** The handler and required ACLs of ElectLeaders. */
import { INVALID_REQUEST, NONE } from '../../base/wire/errors.ts'
import {
  type ElectLeadersRequest,
  type ElectLeadersResponse,
  PREFERRED_ELECTION,
  electLeaders as schema,
  UNCLEAN_ELECTION,
} from '../../base/wire/messages/43-elect-leaders.ts'
import { type ApiOf, defineApi } from './define.ts'

export const electLeaders: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ topicPartitions }) => topicPartitions?.map(({ topic }) => topic) ?? [],
  async handle(context, request) {
    const { electionType } = request
    if (electionType !== PREFERRED_ELECTION && electionType !== UNCLEAN_ELECTION) {
      return refused(context.apiVersion, request, INVALID_REQUEST)
    }
    const answer = await context.broker.controller.ask(electLeaders, request, context)
    const { errorCode = NONE } = answer
    return errorCode === NONE ? answer : refused(context.apiVersion, request, errorCode)
  },
  errorResponse: ({ apiVersion }, request, { errorCode, message }) =>
    refused(apiVersion, request, errorCode, message),
})

/** Repeats a top-level error for each partition, since v0 has no top-level error field. */
function refused(
  version: number,
  { topicPartitions }: ElectLeadersRequest,
  errorCode: number,
  errorMessage: string | null = null,
): ElectLeadersResponse {
  return {
    ...(version >= 1 && { errorCode }),
    replicaElectionResults: (topicPartitions ?? []).map(({ topic, partitions }) => ({
      topic,
      partitionResult: partitions.map((partitionId) => ({
        partitionId,
        errorCode,
        errorMessage,
      })),
    })),
  }
}
