// SaslAuthenticate, v0-2
// v1 lifetime of the session (KIP-368); v2 flexible
import { ILLEGAL_SASL_STATE } from '../../wire/errors.ts'
import { bytes, int16, int64, nullableString, struct } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({ authBytes: bytes() })
const response = struct({
  errorCode: int16(),
  errorMessage: nullableString(),
  authBytes: bytes(),
  sessionLifetimeMs: int64({ since: 1, ignorable: true, default: 0 }),
})

/** As with SaslHandshake, this handler serves only re-authentication. */
export const saslAuthenticate = defineApi({
  key: 36,
  name: 'SaslAuthenticate',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: 'anybody',
  handle: ({ reauthentication }, { authBytes }) =>
    reauthentication?.step(Buffer.from(authBytes)) ?? {
      errorCode: ILLEGAL_SASL_STATE,
      errorMessage: 'SaslAuthenticate request received after successful authentication.',
      authBytes: Buffer.alloc(0),
    },
})
