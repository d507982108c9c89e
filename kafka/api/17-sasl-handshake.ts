/** The handler and required ACLs of SaslHandshake. */
import { ILLEGAL_SASL_STATE } from '../../base/wire/errors.ts'
import { saslHandshake as schema } from '../../base/wire/messages/17-sasl-handshake.ts'
import { defineApi } from './define.ts'

/**
 * The connection handles the initial authentication itself (`kafka/server/auth/sasl-handshake.ts`).
 * This handler serves only re-authentication, which requires v1.
 */
export const saslHandshake = defineApi(schema, {
  requiredAcls: 'anybody',
  handle: ({ reauthentication, apiVersion }, { mechanism }) => {
    if (reauthentication === undefined || apiVersion === 0) {
      return { errorCode: ILLEGAL_SASL_STATE, mechanisms: [] }
    }
    return reauthentication.begin(mechanism)
  },
})
