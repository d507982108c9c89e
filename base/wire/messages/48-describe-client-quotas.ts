// DescribeClientQuotas, v0-1
// v1 flexible

import { defineApiSchema } from '../api-schema.ts'
import {
  array,
  bool,
  float64,
  type Infer,
  int8,
  int16,
  int32,
  nullableString,
  string,
  struct,
  type Written,
} from '../schema.ts'

const request = struct({
  components: array({ entityType: string(), matchType: int8(), match: nullableString() }),
  strict: bool(),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  errorCode: int16(),
  errorMessage: nullableString(),
  entries: array(
    {
      entity: array({ entityType: string(), entityName: nullableString() }),
      values: array({ key: string(), value: float64() }),
    },
    { nullable: true },
  ),
})

export type DescribeQuotasRequest = Infer<typeof request>
export type DescribeQuotasResponse = Written<typeof response>

export const describeClientQuotas = defineApiSchema({
  key: 48,
  name: 'DescribeClientQuotas',
  versions: [0, 1],
  flexibleSince: 1,
  request,
  response,
})
