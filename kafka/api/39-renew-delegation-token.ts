/** The handler and required ACLs of RenewDelegationToken. */
import { DELEGATION_TOKEN_REQUEST_NOT_ALLOWED } from '../../base/wire/errors.ts'
import { renewDelegationToken as schema } from '../../base/wire/messages/39-renew-delegation-token.ts'
import { type ApiOf, defineApi } from './define.ts'

/** Needs no ACL: the token's owner and its renewers may renew it. */
export const renewDelegationToken: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {},
  // The request identifies the token only by its HMAC, which is a secret.
  names: () => ['a token'],
  handle(context, request) {
    if (context.reauthentication?.isByToken === true) {
      return { errorCode: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, expiryTimestampMs: -1 }
    }
    return context.broker.controller.ask(renewDelegationToken, request, context)
  },
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode, expiryTimestampMs: -1 }),
})
