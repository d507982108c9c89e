// AlterClientQuotas, v0-1
// v1 flexible

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  float64,
  type Infer,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const entity = array({ entityType: string(), entityName: nullableString() })

const request = struct({
  entries: array({
    entity,
    ops: array({ key: string(), value: float64(), remove: bool() }),
  }),
  validateOnly: bool(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  entries: array({ errorCode: int16(), errorMessage: nullableString(), entity }),
})

export type AlterQuotasRequest = Infer<typeof request>
export type AlterQuotasResponse = Written<typeof response>

export const alterClientQuotas = defineApiSchema({
  key: 49,
  name: 'AlterClientQuotas',
  versions: [0, 1],
  flexibleSince: 1,
  request,
  response,
})
