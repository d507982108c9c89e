/** The required ACLs of Fetch. */

import { fetch as schema } from '../../base/wire/messages/01-fetch.ts'
import { defineApi } from './define.ts'

export const fetch = defineApi(schema, {
  requiredAcls: { within: [{ to: 'read', on: 'topic' }] },
})
