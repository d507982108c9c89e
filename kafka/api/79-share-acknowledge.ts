// ShareAcknowledge, v1-2
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/79-share-acknowledge.ts'

export type * from './messages/79-share-acknowledge.ts'

export const shareAcknowledge = defineApi({
  key: 79,
  name: 'ShareAcknowledge',
  versions: [1, 2],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: 'nodes',
})
