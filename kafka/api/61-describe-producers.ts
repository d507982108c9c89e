/** The handler and required ACLs of DescribeProducers. */
import { INVALID_TOPIC_EXCEPTION } from '../../base/wire/errors.ts'
import {
  type DescribeProducersResponse,
  describeProducers as schema,
} from '../../base/wire/messages/61-describe-producers.ts'
import { topicNameFault } from '../../base/wire/topic-names.ts'
import { defineApi } from './define.ts'
import { excessRepeats, partitionKeys } from './request-limits.ts'

export const describeProducers = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        // An invalid topic name gets INVALID_TOPIC_EXCEPTION, not an authorization error.
        needs: [
          {
            to: 'read',
            on: 'topic',
            name: ({ name }) => (topicNameFault(name) === undefined ? name : undefined),
          },
        ],
      },
    ],
  },
  async handle(context, request) {
    const response = await context.broker.producers.describeProducers(context, request)
    return {
      ...response,
      topics: response.topics.map(({ name, partitions }) => {
        const fault = topicNameFault(name)
        return {
          name,
          partitions:
            fault === undefined ? partitions : partitions.map((one) => misnamed(one, fault)),
        }
      }),
    }
  },
  excess: ({ topics }) => excessRepeats('partitions', partitionKeys(topics)),
  errorResponse: (_context, { topics }, { errorCode, message: errorMessage }) => ({
    topics: topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => {
        return { partitionIndex, errorCode, errorMessage, activeProducers: [] }
      }),
    })),
  }),
})

type PartitionResult = DescribeProducersResponse['topics'][number]['partitions'][number]

function misnamed({ partitionIndex }: PartitionResult, errorMessage: string): PartitionResult {
  return { partitionIndex, errorCode: INVALID_TOPIC_EXCEPTION, errorMessage, activeProducers: [] }
}
