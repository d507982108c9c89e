// DescribeShareGroupOffsets, v0-1
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/90-describe-share-group-offsets.ts'

export type * from './messages/90-describe-share-group-offsets.ts'

export const describeShareGroupOffsets = defineApi({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: 'nodes',
})
