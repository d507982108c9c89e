// CreateAcls, v1-3
// v1 resource patterns (KIP-290); v2 flexible; v3 user resources (KIP-373)

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  creations: array({
    resourceType: int8(),
    resourceName: string(),
    resourcePatternType: int8({ default: 3 }),
    principal: string(),
    host: string(),
    operation: int8(),
    permissionType: int8(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({ errorCode: int16(), errorMessage: nullableString() }),
})

export type CreateAclsRequest = Infer<typeof request>
export type CreateAclsResponse = Written<typeof response>

export const createAcls = defineApiSchema({
  key: 30,
  name: 'CreateAcls',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
})
