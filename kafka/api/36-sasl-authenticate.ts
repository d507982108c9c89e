/** The handler and required ACLs of SaslAuthenticate. */
import { ILLEGAL_SASL_STATE } from '../../base/wire/errors.ts'
import { saslAuthenticate as schema } from '../../base/wire/messages/36-sasl-authenticate.ts'
import { defineApi } from './define.ts'

/** As with SaslHandshake, this handler serves only re-authentication. */
export const saslAuthenticate = defineApi(schema, {
  requiredAcls: 'anybody',
  handle: ({ reauthentication }, { authBytes }) =>
    reauthentication?.step(Buffer.from(authBytes)) ?? {
      errorCode: ILLEGAL_SASL_STATE,
      errorMessage: 'SaslAuthenticate request received after successful authentication.',
      authBytes: Buffer.alloc(0),
    },
})
