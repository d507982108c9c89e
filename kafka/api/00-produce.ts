/** The required ACLs of Produce. */

import { produce as schema } from '../../base/wire/messages/00-produce.ts'
import { defineApi } from './define.ts'

export const produce = defineApi(schema, {
  requiredAcls: {
    within: [
      { to: 'write', on: 'transactionalId' },
      { to: 'write', on: 'topic' },
    ],
  },
})
