/** The handler and required ACLs of ListConfigResources. */
import { UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { listConfigResources as schema } from '../../base/wire/messages/74-list-config-resources.ts'
import { defineApi } from './define.ts'

const CLIENT_METRICS = 16
/** Topics, brokers, broker loggers, client metrics, groups. */
const KNOWN_TYPES = new Set([2, 4, 8, CLIENT_METRICS, 32])

export const listConfigResources = defineApi(schema, {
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
