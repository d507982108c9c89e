/** The handler and required ACLs of GetTelemetrySubscriptions. */
import { UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { getTelemetrySubscriptions as schema } from '../../base/wire/messages/71-get-telemetry-subscriptions.ts'
import { defineApi } from './define.ts'

export const getTelemetrySubscriptions = defineApi(schema, {
  requiredAcls: {},
  handle: (context, { clientInstanceId }) =>
    context.broker.telemetry?.subscription(context, clientInstanceId) ??
    rejection(clientInstanceId, UNSUPPORTED_VERSION),
  errorResponse: (_context, { clientInstanceId }, { errorCode }) =>
    rejection(clientInstanceId, errorCode),
})

function rejection(clientInstanceId: string, errorCode: number) {
  return {
    errorCode,
    clientInstanceId,
    subscriptionId: 0,
    acceptedCompressionTypes: [],
    pushIntervalMs: 0,
    telemetryMaxBytes: 0,
    deltaTemporality: false,
    requestedMetrics: [],
  }
}
