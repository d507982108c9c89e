// ListConfigResources, v0-1
// v1 resource types (KIP-1142); v0 lists client metrics only (KIP-714)
import { UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import { request, response } from '../../wire/messages/74-list-config-resources.ts'
import { defineApi } from './define.ts'

export type * from '../../wire/messages/74-list-config-resources.ts'

const CLIENT_METRICS = 16
/** Topics, brokers, broker loggers, client metrics, groups. */
const KNOWN_TYPES = new Set([2, 4, 8, CLIENT_METRICS, 32])

export const listConfigResources = defineApi({
  key: 74,
  name: 'ListConfigResources',
  versions: [0, 1],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: { whole: [{ to: 'describeConfigs', on: 'cluster' }] },
  handle(context, request) {
    const resourceTypes = context.apiVersion === 0 ? [CLIENT_METRICS] : request.resourceTypes
    if (!resourceTypes.every((type) => KNOWN_TYPES.has(type))) {
      return { errorCode: UNSUPPORTED_VERSION, configResources: [] }
    }
    return context.broker.configs.listConfigResources(context, { resourceTypes })
  },
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode, configResources: [] }),
})
