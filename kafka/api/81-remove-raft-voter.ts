/** The handler and required ACLs of RemoveRaftVoter. */

import { removeRaftVoter as schema } from '../../base/wire/messages/81-remove-raft-voter.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

export const removeRaftVoter: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ voterId }) => [`node ${voterId}`],
  handle: (context, request) => context.broker.controller.ask(removeRaftVoter, request, context),
  errorResponse: topLevelError({}),
})
