/** The handler and required ACLs of ListOffsets. */
import {
  INVALID_REQUEST,
  LEADER_NOT_AVAILABLE,
  NONE,
  OFFSET_NOT_AVAILABLE,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import {
  DEBUGGING_REPLICA,
  type ListOffsetsRequest,
  type ListOffsetsResponse,
  listOffsets as schema,
} from '../../base/wire/messages/02-list-offsets.ts'
import { defineApi, type HandlerContext } from './define.ts'
import { findPartition } from './partitions.ts'

export const listOffsets = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [{ to: 'describe', on: 'topic', name: ({ name }) => name }],
      },
    ],
  },
  async handle(context, request) {
    const duplicates = duplicatesOf(request)
    const refused = new Set<string>()
    const topics = request.topics.map(async ({ name, partitions }) => ({
      name,
      partitions: await Promise.all(
        partitions.flatMap((asked) => {
          const { partitionIndex } = asked
          const key = `${name}/${partitionIndex}`
          if (!duplicates.has(key)) return offsetOf(context, request, name, asked)
          if (refused.has(key)) return []
          refused.add(key)
          return errorResult(partitionIndex, INVALID_REQUEST)
        }),
      ),
    }))
    return { topics: await Promise.all(topics) }
  },
  errorResponse: (_context, { topics }, { errorCode }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => errorResult(partitionIndex, errorCode)),
    })),
  }),
})

/** The special timestamps, and the version that introduced each. */
const SPECIAL_SINCE: { readonly [timestamp: number]: number } = {
  [-1]: 1, // latest
  [-2]: 1, // earliest
  [-3]: 7, // max timestamp
  [-4]: 8, // earliest local
  [-5]: 9, // latest tiered
  [-6]: 11, // earliest pending upload
}

type RequestedPartition = ListOffsetsRequest['topics'][number]['partitions'][number]
type PartitionResult = ListOffsetsResponse['topics'][number]['partitions'][number]

async function offsetOf(
  context: HandlerContext,
  { isolationLevel, replicaId }: ListOffsetsRequest,
  topic: string,
  { partitionIndex, currentLeaderEpoch, timestamp }: RequestedPartition,
): Promise<PartitionResult> {
  if (timestamp < 0 && !(context.apiVersion >= (SPECIAL_SINCE[timestamp] ?? 1_000))) {
    return errorResult(partitionIndex, UNSUPPORTED_VERSION)
  }
  const found = findPartition(context.broker.data, topic, partitionIndex, currentLeaderEpoch)
  if (found.partition === undefined) return errorResult(partitionIndex, found.error)
  const isolation = isolationLevel === 0 ? 'uncommitted' : 'committed'
  const { error, offset, timestampMs, leaderEpoch } = await found.partition.reads.listOffset(
    timestamp,
    isolation,
    replicaId === DEBUGGING_REPLICA,
  )
  if (error !== NONE) return errorResult(partitionIndex, knownError(error, context.apiVersion))
  return {
    partitionIndex,
    errorCode: NONE,
    timestamp: timestampMs,
    offset,
    ...(context.apiVersion >= 4 && { leaderEpoch }),
  }
}

/** Clients before v5 do not know OFFSET_NOT_AVAILABLE, which a new leader may return. */
function knownError(error: number, version: number): number {
  return error === OFFSET_NOT_AVAILABLE && version < 5 ? LEADER_NOT_AVAILABLE : error
}

function errorResult(partitionIndex: number, errorCode: number): PartitionResult {
  return { partitionIndex, errorCode, timestamp: -1, offset: -1 }
}

/**
 * Finds partitions listed twice. As in Kafka, each gets a single error instead of an offset, since
 * clients index the response by partition.
 */
function duplicatesOf(request: ListOffsetsRequest): ReadonlySet<string> {
  const seen = new Set<string>()
  const duplicates = new Set<string>()
  for (const { name, partitions } of request.topics) {
    for (const { partitionIndex } of partitions) {
      const key = `${name}/${partitionIndex}`
      if (seen.has(key)) duplicates.add(key)
      seen.add(key)
    }
  }
  return duplicates
}
