/** The handler and required ACLs of AlterUserScramCredentials. */

import {
  type AlterUsersRequest,
  alterUserScramCredentials as schema,
} from '../../base/wire/messages/51-alter-user-scram-credentials.ts'
import { type ApiOf, defineApi } from './define.ts'

/** Limited as in Kafka, because all changes of a request go into one metadata batch. */
const CREDENTIALS_MAX = 10_000

export const alterUserScramCredentials: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: (request) => usersOf(request),
  handle: (context, request) =>
    context.broker.controller.ask(alterUserScramCredentials, request, context),
  excess: ({ deletions, upsertions }) =>
    deletions.length + upsertions.length > CREDENTIALS_MAX
      ? `Cannot change more than ${CREDENTIALS_MAX} credentials in one request.`
      : undefined,
  errorResponse: (_context, request, { errorCode, message: errorMessage }) => ({
    results: usersOf(request).map((user) => ({ user, errorCode, errorMessage })),
  }),
})

/** Returns the distinct user names in request order. */
export const usersOf = ({ deletions, upsertions }: AlterUsersRequest): string[] => [
  ...new Set([...deletions, ...upsertions].map(({ name }) => name)),
]
