// SaslAuthenticate, v0-2
// v1 lifetime of the session (KIP-368); v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import { bytes, int16, int64, nullableString, struct } from '../schema.ts'

const request = struct({ authBytes: bytes() })
const response = struct({
  errorCode: int16(),
  errorMessage: nullableString(),
  authBytes: bytes(),
  sessionLifetimeMs: int64({ since: 1, ignorable: true, default: 0 }),
})

export const saslAuthenticate = defineApiSchema({
  key: 36,
  name: 'SaslAuthenticate',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
})
