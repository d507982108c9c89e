// RenewDelegationToken, v1-2
// v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import { bytes, int16, int32, int64, struct, type Written } from '../schema.ts'

const request = struct({ hmac: bytes(), renewPeriodMs: int64() })
const response = struct({
  errorCode: int16(),
  expiryTimestampMs: int64(),
  throttleTimeMs: int32({ default: 0 }),
})

export type TokenEndResponse = Written<typeof response>

export const renewDelegationToken = defineApiSchema({
  key: 39,
  name: 'RenewDelegationToken',
  versions: [1, 2],
  flexibleSince: 2,
  request,
  response,
})
