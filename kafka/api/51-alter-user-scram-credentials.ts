// AlterUserScramCredentials, v0
import {
  array,
  bytes,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { type Api, defineApi } from './define.ts'

const request = struct({
  deletions: array({ name: string(), mechanism: int8() }),
  upsertions: array({
    name: string(),
    mechanism: int8(),
    iterations: int32(),
    salt: bytes(),
    saltedPassword: bytes(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({ user: string(), errorCode: int16(), errorMessage: nullableString() }),
})

export type AlterUsersRequest = Infer<typeof request>
export type AlterUsersResponse = Written<typeof response>

/** Limited as in Kafka, because all changes of a request go into one metadata batch. */
const CREDENTIALS_MAX = 10_000

export const alterUserScramCredentials: Api<typeof request, typeof response> = defineApi({
  key: 51,
  name: 'AlterUserScramCredentials',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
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
