// DeleteShareGroupOffsets, v0
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/92-delete-share-group-offsets.ts'

export type * from './messages/92-delete-share-group-offsets.ts'

export const deleteShareGroupOffsets = defineApi({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: 'nodes',
})
