// PushTelemetry, v0 (KIP-714)
import { UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import { bool, bytes, int8, int16, int32, struct, uuid } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({
  clientInstanceId: uuid(),
  subscriptionId: int32(),
  terminating: bool(),
  compressionType: int8(),
  metrics: bytes(),
})

const response = struct({ throttleTimeMs: int32({ default: 0 }), errorCode: int16() })

export const pushTelemetry = defineApi({
  key: 72,
  name: 'PushTelemetry',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
  requiredAcls: {},
  handle: async (context, request) => ({
    errorCode: (await context.broker.telemetry?.push(context, request)) ?? UNSUPPORTED_VERSION,
  }),
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode }),
})
