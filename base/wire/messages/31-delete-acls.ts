// DeleteAcls, v1-3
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
  filters: array({
    resourceTypeFilter: int8(),
    resourceNameFilter: nullableString(),
    patternTypeFilter: int8({ default: 3 }),
    principalFilter: nullableString(),
    hostFilter: nullableString(),
    operation: int8(),
    permissionType: int8(),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  filterResults: array({
    errorCode: int16(),
    errorMessage: nullableString(),
    matchingAcls: array({
      errorCode: int16(),
      errorMessage: nullableString(),
      resourceType: int8(),
      resourceName: string(),
      patternType: int8({ default: 3 }),
      principal: string(),
      host: string(),
      operation: int8(),
      permissionType: int8(),
    }),
  }),
})

export type DeleteAclsRequest = Infer<typeof request>
export type DeleteAclsResponse = Written<typeof response>

export const deleteAcls = defineApiSchema({
  key: 31,
  name: 'DeleteAcls',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
})
