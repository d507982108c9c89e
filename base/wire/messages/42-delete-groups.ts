// DeleteGroups, v0-3
// v2 flexible; v3 error message

import { defineApiSchema } from '../api-schema.ts'
import { ELEMENTS_MAX } from '../reader.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  groupsNames: array(string(), { lengthMax: ELEMENTS_MAX }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({
    groupId: string(),
    errorCode: int16(),
    errorMessage: nullableString({ since: 3, ignorable: true, default: null }),
  }),
})

export type DeleteGroupsRequest = Infer<typeof request>
export type DeleteGroupsResponse = Written<typeof response>

export const deleteGroups = defineApiSchema({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 3],
  flexibleSince: 2,
  request,
  response,
})
