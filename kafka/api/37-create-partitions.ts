/** The handler and required ACLs of CreatePartitions. */

import { createPartitions as schema } from '../../base/wire/messages/37-create-partitions.ts'
import { type ApiOf, defineApi } from './define.ts'

export const createPartitions: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {
    parts: [
      {
        list: 'topics',
        answers: 'results',
        needs: [{ to: 'alter', on: 'topic', name: ({ name }) => name }],
      },
    ],
  },
  handle: (context, request) => context.broker.controller.ask(createPartitions, request, context),
  errorResponse: (_context, { topics }, { errorCode, message: errorMessage }) => ({
    results: topics.map(({ name }) => ({ name, errorCode, errorMessage })),
  }),
})
