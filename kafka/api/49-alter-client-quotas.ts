/** The handler and required ACLs of AlterClientQuotas. */

import { alterClientQuotas as schema } from '../../base/wire/messages/49-alter-client-quotas.ts'
import { shorten } from '../audit.ts'
import { type ApiOf, defineApi } from './define.ts'

export const alterClientQuotas: ApiOf<typeof schema> = defineApi(schema, {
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
