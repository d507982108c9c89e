/** The request and response schemas of DeleteGroups. */
import { array, type Infer, int16, int32, string, struct, type Written } from '../schema.ts'

export const request = struct({
  groupsNames: array(string()),
})

export const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({
    groupId: string(),
    errorCode: int16(),
  }),
})

export type DeleteGroupsRequest = Infer<typeof request>
export type DeleteGroupsResponse = Written<typeof response>
