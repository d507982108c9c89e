/** The handler and required ACLs of UnregisterBroker. */

import { unregisterBroker as schema } from '../../base/wire/messages/64-unregister-broker.ts'
import { type ApiOf, defineApi, topLevelError } from './define.ts'

export const unregisterBroker: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ brokerId }) => [`node ${brokerId}`],
  handle: (context, request) => context.broker.controller.ask(unregisterBroker, request, context),
  errorResponse: topLevelError({}),
})
