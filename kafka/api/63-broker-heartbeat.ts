/** The required ACLs of BrokerHeartbeat. */

import { brokerHeartbeat as schema } from '../../base/wire/messages/63-broker-heartbeat.ts'
import { defineApi } from './define.ts'

export const brokerHeartbeat = defineApi(schema, {
  requiredAcls: 'nodes',
})
