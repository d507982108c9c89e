/** The handler and required ACLs of AlterConfigs. */

import { alterConfigs as schema } from '../../base/wire/messages/33-alter-configs.ts'
import { type ApiOf, defineApi } from './define.ts'
import { configNeeds, settingNames } from './required-acls.ts'

export const alterConfigs: ApiOf<typeof schema> = defineApi(schema, {
  requiredAcls: {
    parts: [{ list: 'resources', answers: 'responses', needs: configNeeds('alterConfigs') }],
  },
  names: settingNames,
  handle: (context, request) => context.broker.controller.ask(alterConfigs, request, context),
  errorResponse: (_context, { resources }, { errorCode, message: errorMessage }) => ({
    responses: resources.map(({ resourceType, resourceName }) => ({
      errorCode,
      errorMessage,
      resourceType,
      resourceName,
    })),
  }),
})
