// GetTelemetrySubscriptions, v0 (KIP-714)

import { defineApiSchema } from '../api-schema.ts'
import { array, bool, int8, int16, int32, string, struct, uuid } from '../schema.ts'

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

export const getTelemetrySubscriptions = defineApiSchema({
  key: 71,
  name: 'GetTelemetrySubscriptions',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
