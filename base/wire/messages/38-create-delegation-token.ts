// CreateDelegationToken, v1-3
// v2 flexible; v3 tokens for another owner (KIP-373)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bytes,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  ownerPrincipalType: nullableString({ since: 3 }),
  ownerPrincipalName: nullableString({ since: 3 }),
  renewers: array({ principalType: string(), principalName: string() }),
  maxLifetimeMs: int64(),
})

const response = struct({
  errorCode: int16(),
  principalType: string(),
  principalName: string(),
  tokenRequesterPrincipalType: string({ since: 3 }),
  tokenRequesterPrincipalName: string({ since: 3 }),
  issueTimestampMs: int64(),
  expiryTimestampMs: int64(),
  maxTimestampMs: int64(),
  tokenId: string(),
  hmac: bytes(),
  throttleTimeMs: int32({ default: 0 }),
})

export type CreateTokenRequest = Infer<typeof request>
export type CreateTokenResponse = Written<typeof response>

export const createDelegationToken = defineApiSchema({
  key: 38,
  name: 'CreateDelegationToken',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
})
