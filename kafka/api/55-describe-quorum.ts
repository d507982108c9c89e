/** The handler and required ACLs of DescribeQuorum. */
import { NONE, UNKNOWN_TOPIC_OR_PARTITION } from '../../base/wire/errors.ts'
import {
  type DescribeQuorumRequest,
  type DescribeQuorumResponse,
  describeQuorum as schema,
} from '../../base/wire/messages/55-describe-quorum.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

/** The only log that the quorum replicates. */
const TOPIC = '__cluster_metadata'
const PARTITION = 0
/** The first version with directory IDs and addresses, which older versions cannot encode. */
const DIRECTORIES_SINCE = 2

export const describeQuorum: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  async handle(context, request) {
    if (!asksQuorum(request)) return unknown(request)
    const answer = await context.broker.controller.ask(describeQuorum, request, context)
    return context.apiVersion >= DIRECTORIES_SINCE ? answer : withoutDirectories(answer)
  },
  errorResponse: topLevelError({ topics: [] }),
})

function asksQuorum({ topics }: DescribeQuorumRequest): boolean {
  const partitions = topics.flatMap((topic) => topic.partitions)
  return (
    topics.length === 1 &&
    topics[0]!.topicName === TOPIC &&
    partitions.length === 1 &&
    partitions[0]!.partitionIndex === PARTITION
  )
}

function unknown({ topics }: DescribeQuorumRequest): DescribeQuorumResponse {
  return {
    errorCode: NONE,
    topics: topics.map(({ topicName, partitions }) => ({
      topicName,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: UNKNOWN_TOPIC_OR_PARTITION,
        errorMessage: `The request must name exactly one partition, ${TOPIC}-${PARTITION}.`,
        leaderId: 0,
        leaderEpoch: 0,
        highWatermark: 0,
        currentVoters: [],
        observers: [],
      })),
    })),
  }
}

function withoutDirectories({ nodes: _, ...answer }: DescribeQuorumResponse) {
  const plain = <T extends object>(replica: T) => ({ ...replica, replicaDirectoryId: ZERO_UUID })
  return {
    ...answer,
    topics: answer.topics.map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((partition) => ({
        ...partition,
        currentVoters: partition.currentVoters.map(plain),
        observers: partition.observers.map(plain),
      })),
    })),
  }
}
