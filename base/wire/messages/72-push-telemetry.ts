// PushTelemetry, v0 (KIP-714)

import { defineApiSchema } from '../api-schema.ts'
import { bool, bytes, int8, int16, int32, struct, uuid } from '../schema.ts'

const request = struct({
  clientInstanceId: uuid(),
  subscriptionId: int32(),
  terminating: bool(),
  compressionType: int8(),
  metrics: bytes(),
})

const response = struct({ throttleTimeMs: int32({ default: 0 }), errorCode: int16() })

export const pushTelemetry = defineApiSchema({
  key: 72,
  name: 'PushTelemetry',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
