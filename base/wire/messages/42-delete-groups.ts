// DeleteGroups, v0-2
// v2 flexible

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import { array, type Infer, int16, int32, string, struct, type Written } from '../schema.ts'

const request = struct({
  groupsNames: array(string(), { lengthMax: ELEMENTS_MAX }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({
    groupId: string(),
    errorCode: int16(),
  }),
})

export type DeleteGroupsRequest = Infer<typeof request>
export type DeleteGroupsResponse = Written<typeof response>

export const deleteGroups = defineApiSchema({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 2],
  flexibleSince: 2,
  request,
  response,
})
