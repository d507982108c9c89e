// SaslHandshake, v0-1
// v0 SASL messages follow without Kafka headers; v1 they are wrapped in SaslAuthenticate (KIP-152)
import { ILLEGAL_SASL_STATE } from '../../wire/errors.ts'
import { array, int16, string, struct } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({ mechanism: string() })
const response = struct({ errorCode: int16(), mechanisms: array(string()) })

/**
 * The connection handles the initial authentication itself (`kafka/server/auth/sasl-handshake.ts`).
 * This handler serves only re-authentication, which requires v1.
 */
export const saslHandshake = defineApi({
  key: 17,
  name: 'SaslHandshake',
  versions: [0, 1],
  request,
  response,
  requiredAcls: 'anybody',
  handle: ({ reauthentication, apiVersion }, { mechanism }) => {
    if (reauthentication === undefined || apiVersion === 0) {
      return { errorCode: ILLEGAL_SASL_STATE, mechanisms: [] }
    }
    return reauthentication.begin(mechanism)
  },
})
