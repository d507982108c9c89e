// ShareGroupDescribe, v1
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/77-share-group-describe.ts'

export type * from './messages/77-share-group-describe.ts'

export const shareGroupDescribe = defineApi({
  key: 77,
  name: 'ShareGroupDescribe',
  versions: [1, 1],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: 'nodes',
})
