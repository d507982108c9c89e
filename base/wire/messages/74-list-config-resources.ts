// ListConfigResources, v0-1
// v1 resource types (KIP-1142); v0 lists client metrics only (KIP-714)

import { defineApiSchema } from '../api-schema.ts'
import { array, type Infer, int8, int16, int32, string, struct, type Written } from '../schema.ts'

const request = struct({
  resourceTypes: array(int8(), { since: 1 }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  configResources: array({
    resourceName: string(),
    resourceType: int8({ since: 1, default: 16, ignorable: true }),
  }),
})

export type ListConfigResourcesRequest = Infer<typeof request>
export type ListConfigResourcesResponse = Written<typeof response>

export const listConfigResources = defineApiSchema({
  key: 74,
  name: 'ListConfigResources',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
})
