/** The required ACLs of BrokerRegistration. */

import { brokerRegistration as schema } from '../../base/wire/messages/62-broker-registration.ts'
import { defineApi } from './define.ts'

export const brokerRegistration = defineApi(schema, {
  requiredAcls: 'nodes',
})
