// AlterShareGroupOffsets, v0
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/91-alter-share-group-offsets.ts'

export type * from './messages/91-alter-share-group-offsets.ts'

export const alterShareGroupOffsets = defineApi({
  key: 91,
  name: 'AlterShareGroupOffsets',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: 'nodes',
})
