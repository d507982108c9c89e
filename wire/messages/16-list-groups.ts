/** The request and response schemas of ListGroups. */
import { array, type Infer, int16, int32, string, struct, type Written } from '../schema.ts'

export const request = struct({
  statesFilter: array(string(), { since: 4 }),
  typesFilter: array(string(), { since: 5 }),
})

export const response = struct({
  throttleTimeMs: int32({ since: 1, default: 0, ignorable: true }),
  errorCode: int16(),
  groups: array({
    groupId: string(),
    protocolType: string(),
    groupState: string({ since: 4, ignorable: true }),
    groupType: string({ since: 5, ignorable: true }),
  }),
})

export type ListGroupsRequest = Infer<typeof request>
export type ListGroupsResponse = Written<typeof response>
