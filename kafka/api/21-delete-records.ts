// DeleteRecords, v0-2
// v2 flexible

import { request, response } from '../../wire/messages/21-delete-records.ts'
import { defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'

export type * from '../../wire/messages/21-delete-records.ts'

export const deleteRecords = defineApi({
  key: 21,
  name: 'DeleteRecords',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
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
