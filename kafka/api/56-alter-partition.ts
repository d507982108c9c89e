/** The required ACLs of AlterPartition. */

import { alterPartition as schema } from '../../base/wire/messages/56-alter-partition.ts'
import { defineApi } from './define.ts'

export const alterPartition = defineApi(schema, {
  requiredAcls: 'nodes',
})
