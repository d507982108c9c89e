// GetTelemetrySubscriptions, v0 (KIP-714)
import { UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import { array, bool, int8, int16, int32, string, struct, uuid } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({ clientInstanceId: uuid() })

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  clientInstanceId: uuid(),
  subscriptionId: int32(),
  acceptedCompressionTypes: array(int8()),
  pushIntervalMs: int32(),
  telemetryMaxBytes: int32(),
  deltaTemporality: bool(),
  requestedMetrics: array(string()),
})

export const getTelemetrySubscriptions = defineApi({
  key: 71,
  name: 'GetTelemetrySubscriptions',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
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
