/** The handler and required ACLs of PushTelemetry. */
import { UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { pushTelemetry as schema } from '../../base/wire/messages/72-push-telemetry.ts'
import { defineApi } from './define.ts'

export const pushTelemetry = defineApi(schema, {
  requiredAcls: {},
  handle: async (context, request) => ({
    errorCode: (await context.broker.telemetry?.push(context, request)) ?? UNSUPPORTED_VERSION,
  }),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
