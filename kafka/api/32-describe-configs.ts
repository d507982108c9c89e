/** The handler and required ACLs of DescribeConfigs. */
import { describeConfigs as schema } from '../../base/wire/messages/32-describe-configs.ts'
import { defineApi } from './define.ts'
import { excessRepeats } from './request-limits.ts'
import { configNeeds } from './required-acls.ts'

const TOPIC = 2
/**
 * Limit on resources other than topics in one request. Any group or client metrics name returns
 * settings even if it does not exist, so the response size would otherwise be unbounded.
 */
const NON_TOPICS_MAX = 1000

function excessNonTopics(resources: readonly { readonly resourceType: number }[]) {
  const count = resources.filter(({ resourceType }) => resourceType !== TOPIC).length
  if (count <= NON_TOPICS_MAX) return undefined
  return `The request has more than ${NON_TOPICS_MAX} resources other than topics; split it.`
}

export const describeConfigs = defineApi(schema, {
  requiredAcls: {
    parts: [{ list: 'resources', answers: 'results', needs: configNeeds('describeConfigs') }],
  },
  async handle(context, request) {
    const response = await context.broker.configs.describeConfigs(context, request)
    // Resources without overrides share one list, so each list is converted only once.
    const lists = new Set(response.results.map(({ configs }) => configs))
    const converted = new Map(
      [...lists].map((configs) => [
        configs,
        configs.map((config) => ({
          ...config,
          synonyms: request.includeSynonyms ? config.synonyms : [],
          documentation: request.includeDocumentation ? config.documentation : null,
        })),
      ]),
    )
    return {
      ...response,
      results: response.results.map((one) => ({ ...one, configs: converted.get(one.configs)! })),
    }
  },
  excess: ({ resources }) =>
    excessNonTopics(resources) ??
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
