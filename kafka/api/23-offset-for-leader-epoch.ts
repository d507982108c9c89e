/** The handler and required ACLs of OffsetForLeaderEpoch. */
import { NONE, NOT_LEADER_OR_FOLLOWER } from '../../base/wire/errors.ts'
import { offsetForLeaderEpoch as schema } from '../../base/wire/messages/23-offset-for-leader-epoch.ts'
import { defineApi } from './define.ts'
import { findPartition } from './partitions.ts'

export const offsetForLeaderEpoch = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [
          {
            to: 'describe',
            on: 'topic',
            name: ({ topic }) => topic,
            or: [{ to: 'clusterAction', on: 'cluster' }],
          },
        ],
      },
    ],
  },
  handle(context, request) {
    const { data } = context.broker
    return {
      topics: request.topics.map(({ topic, partitions }) => ({
        topic,
        partitions: partitions.map((asked) => {
          const found = findPartition(data, topic, asked.partition, asked.currentLeaderEpoch)
          if (found.partition === undefined) {
            return { errorCode: found.error, partition: asked.partition }
          }
          if (!found.partition.reads.isSureOfEnd) {
            return { errorCode: NOT_LEADER_OR_FOLLOWER, partition: asked.partition }
          }
          const { epoch, endOffset } = found.partition.reads.endOffsetForEpoch(asked.leaderEpoch)
          return { errorCode: NONE, partition: asked.partition, leaderEpoch: epoch, endOffset }
        }),
      })),
    }
  },
  errorResponse: (_context, { topics }, { errorCode }) => ({
    topics: topics.map(({ topic, partitions }) => ({
      topic,
      partitions: partitions.map(({ partition }) => ({ errorCode, partition })),
    })),
  }),
})
