// SaslHandshake, v0-1
// v0 SASL messages follow without Kafka headers; v1 they are wrapped in SaslAuthenticate (KIP-152)

import { defineApiSchema } from '../api-schema.ts'
import { array, int16, string, struct } from '../schema.ts'

const request = struct({ mechanism: string() })
const response = struct({ errorCode: int16(), mechanisms: array(string()) })

export const saslHandshake = defineApiSchema({
  key: 17,
  name: 'SaslHandshake',
  versions: [0, 1],
  request,
  response,
})
