// UnregisterBroker, v0

import { defineApiSchema } from '../api-schema.ts'
import { type Infer, int16, int32, nullableString, struct, type Written } from '../schema.ts'

const request = struct({ brokerId: int32() })

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString(),
})

export type UnregisterBrokerRequest = Infer<typeof request>
export type UnregisterBrokerResponse = Written<typeof response>

export const unregisterBroker = defineApiSchema({
  key: 64,
  name: 'UnregisterBroker',
  versions: [0, 0],
  flexibleSince: 0,
  request,
  response,
})
