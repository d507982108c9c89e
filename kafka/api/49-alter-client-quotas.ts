// AlterClientQuotas, v0-1
// v1 flexible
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
} from '../../wire/schema.ts'
import { shorten } from '../audit.ts'
import { type Api, defineApi } from './define.ts'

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

export const alterClientQuotas: Api<typeof request, typeof response> = defineApi({
  key: 49,
  name: 'AlterClientQuotas',
  versions: [0, 1],
  flexibleSince: 1,
  request,
  response,
  requiredAcls: { whole: [{ to: 'alterConfigs', on: 'cluster' }] },
  names: ({ entries }) =>
    entries.flatMap(({ entity, ops }) => {
      const whose = entity.map((one) => `${one.entityType} ${one.entityName ?? 'default'}`)
      const entityName = shorten(whose.join(' '))
      return ops.map(({ key }) => `${entityName} ${key}`)
    }),
  handle: (context, request) => context.broker.controller.ask(alterClientQuotas, request, context),
  errorResponse: (_context, { entries }, { errorCode, message: errorMessage }) => ({
    entries: [...entries].map(({ entity }) => ({ errorCode, errorMessage, entity })),
  }),
})
