// ExpireDelegationToken, v1-2
// v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import { bytes, int16, int32, int64, struct } from '../schema.ts'

const request = struct({ hmac: bytes(), expiryTimePeriodMs: int64() })
const response = struct({
  errorCode: int16(),
  expiryTimestampMs: int64(),
  throttleTimeMs: int32({ default: 0 }),
})

export const expireDelegationToken = defineApiSchema({
  key: 40,
  name: 'ExpireDelegationToken',
  versions: [1, 2],
  flexibleSince: 2,
  request,
  response,
})
