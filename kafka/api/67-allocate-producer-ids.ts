/** The required ACLs of AllocateProducerIds. */

import { allocateProducerIds as schema } from '../../base/wire/messages/67-allocate-producer-ids.ts'
import { defineApi } from './define.ts'

export const allocateProducerIds = defineApi(schema, {
  requiredAcls: 'nodes',
})
