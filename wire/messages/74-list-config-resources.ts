/** The request and response schemas of ListConfigResources. */
import { array, type Infer, int8, int16, int32, string, struct, type Written } from '../schema.ts'

export const request = struct({
  resourceTypes: array(int8(), { since: 1 }),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  configResources: array({
    resourceName: string(),
    resourceType: int8({ since: 1, default: 16, ignorable: true }),
  }),
})

export type ListConfigResourcesRequest = Infer<typeof request>
export type ListConfigResourcesResponse = Written<typeof response>
