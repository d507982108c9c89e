/** The handler and required ACLs of AddRaftVoter. */

import { addRaftVoter as schema } from '../../base/wire/messages/80-add-raft-voter.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

export const addRaftVoter: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ voterId }) => [`node ${voterId}`],
  handle: (context, request) => context.broker.controller.ask(addRaftVoter, request, context),
  errorResponse: topLevelError({}),
})
