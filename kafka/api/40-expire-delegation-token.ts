/** The handler and required ACLs of ExpireDelegationToken. */
import { DELEGATION_TOKEN_REQUEST_NOT_ALLOWED } from '../../base/wire/errors.ts'
import { expireDelegationToken as schema } from '../../base/wire/messages/40-expire-delegation-token.ts'
import { type ApiOf, defineApi } from './define.ts'

/** Authorized in the same way as RenewDelegationToken. */
export const expireDelegationToken: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {},
  // The request identifies the token only by its HMAC, which is a secret.
  names: () => ['a token'],
  handle(context, request) {
    if (context.reauthentication?.isByToken === true) {
      return { errorCode: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, expiryTimestampMs: -1 }
    }
    return context.broker.controller.ask(expireDelegationToken, request, context)
  },
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode, expiryTimestampMs: -1 }),
})
