/** The handler and required ACLs of DeleteRecords. */
import { deleteRecords as schema } from '../../base/wire/messages/21-delete-records.ts'
import { defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export const deleteRecords = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [{ to: 'delete', on: 'topic', name: ({ name }) => name }],
      },
    ],
  },
  handle: (context, request) => context.broker.topics.deleteRecords(context, request),
  excess: ({ topics }) =>
    excessRepeats(
      'partitions',
      topics.flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => `${partitionIndex}/${name}`),
      ),
    ),
  errorResponse: (_context, { topics }, { errorCode }) => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => {
        return { partitionIndex, lowWatermark: -1, errorCode }
      }),
    })),
  }),
})
