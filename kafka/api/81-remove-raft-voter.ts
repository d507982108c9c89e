// RemoveRaftVoter, v0 (KIP-853)
import {
  type Infer,
  int16,
  int32,
  nullableString,
  struct,
  uuid,
  type Written,
} from '../../wire/schema.ts'
import { type Api, defineApi } from './define.ts'

const request = struct({
  clusterId: nullableString(),
  voterId: int32(),
  voterDirectoryId: uuid(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString({ ignorable: true }),
})

export type RemoveRaftVoterRequest = Infer<typeof request>
export type RemoveRaftVoterResponse = Written<typeof response>

export const removeRaftVoter: Api<typeof request, typeof response> = defineApi({
  key: 81,
  name: 'RemoveRaftVoter',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ voterId }) => [`node ${voterId}`],
  handle: (context, request) => context.broker.controller.ask(removeRaftVoter, request, context),
  errorResponse: (_context, _request, { errorCode, message: errorMessage }) => ({
    errorCode,
    errorMessage,
  }),
})
