// ShareFetch, v1-2
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/78-share-fetch.ts'

export type * from './messages/78-share-fetch.ts'

export const shareFetch = defineApi({
  key: 78,
  name: 'ShareFetch',
  versions: [1, 2],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: 'nodes',
})
