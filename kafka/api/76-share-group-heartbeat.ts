// ShareGroupHeartbeat, v1
// KIP-932
import { defineApi } from './define.ts'
import { request, response } from './messages/76-share-group-heartbeat.ts'

export type * from './messages/76-share-group-heartbeat.ts'

export const shareGroupHeartbeat = defineApi({
  key: 76,
  name: 'ShareGroupHeartbeat',
  versions: [1, 1],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: 'nodes',
})
