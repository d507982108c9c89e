// DescribeConfigs, v1-4
// v1 synonyms (KIP-226); v3 types and documentation (KIP-569); v4 flexible
import { defineApi } from './define.ts'
import { request, response } from './messages/32-describe-configs.ts'
import { excessRepeats } from './request-limits.ts'
import { configNeeds } from './required-acls.ts'

export type * from './messages/32-describe-configs.ts'

export const describeConfigs = defineApi({
  key: 32,
  name: 'DescribeConfigs',
  versions: [1, 4],
  flexibleSince: 4,
  request,
  response,
  requiredAcls: {
    parts: [{ list: 'resources', answers: 'results', needs: configNeeds('describeConfigs') }],
  },
  async handle(context, request) {
    const response = await context.broker.configs.describeConfigs(context, request)
    return {
      ...response,
      results: response.results.map((result) => ({
        ...result,
        configs: result.configs.map((config) => ({
          ...config,
          synonyms: request.includeSynonyms ? config.synonyms : [],
          documentation: request.includeDocumentation ? config.documentation : null,
        })),
      })),
    }
  },
  excess: ({ resources }) =>
    excessRepeats(
      'resources',
      resources.map(({ resourceType, resourceName }) => `${resourceType}/${resourceName}`),
    ),
  errorResponse: (_context, { resources }, { errorCode, message: errorMessage }) => ({
    results: resources.map(({ resourceType, resourceName }) => ({
      errorCode,
      errorMessage,
      resourceType,
      resourceName,
      configs: [],
    })),
  }),
})
