/** The handler and required ACLs of IncrementalAlterConfigs. */

import { incrementalAlterConfigs as schema } from '../../base/wire/messages/44-incremental-alter-configs.ts'
import { type ApiOf, defineApi } from './define.ts'
import { configNeeds, settingNames } from './required-acls.ts'

export const incrementalAlterConfigs: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {
    parts: [{ list: 'resources', answers: 'responses', needs: configNeeds('alterConfigs') }],
  },
  names: settingNames,
  handle: (context, request) =>
    context.broker.controller.ask(incrementalAlterConfigs, request, context),
  errorResponse: (_context, { resources }, { errorCode, message: errorMessage }) => ({
    responses: resources.map(({ resourceType, resourceName }) => ({
      errorCode,
      errorMessage,
      resourceType,
      resourceName,
    })),
  }),
})
