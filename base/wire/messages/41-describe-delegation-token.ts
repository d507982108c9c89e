// DescribeDelegationToken, v1-3
// v2 flexible; v3 token requester (KIP-373)

import { defineApiSchema } from '../api-schema.ts'
import { array, bytes, int16, int32, int64, string, struct, type Written } from '../schema.ts'

const principal = { principalType: string(), principalName: string() }
const request = struct({ owners: array(principal, { nullable: true }) })
const response = struct({
  errorCode: int16(),
  tokens: array({
    ...principal,
    tokenRequesterPrincipalType: string({ since: 3 }),
    tokenRequesterPrincipalName: string({ since: 3 }),
    issueTimestamp: int64(),
    expiryTimestamp: int64(),
    maxTimestamp: int64(),
    tokenId: string(),
    hmac: bytes(),
    renewers: array(principal),
  }),
  throttleTimeMs: int32({ default: 0 }),
})

export type DescribedToken = Written<typeof response>['tokens'][number]

export const describeDelegationToken = defineApiSchema({
  key: 41,
  name: 'DescribeDelegationToken',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
})
