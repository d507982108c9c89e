/** Reads and changes the settings of topics, groups and brokers. */
import { describeConfigs } from '../../../base/wire/messages/32-describe-configs.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { type AdminRequests, ask, found, type Outcome, succeeded, type Target } from './requests.ts'
import type { ConfigChanges, ConfigResource, ConfigValue } from './types.ts'

/** The resource type of each kind, and the config source of the values that are set on it. */
const KINDS = {
  topic: { resourceType: 2, ownSource: 1 },
  broker: { resourceType: 4, ownSource: 2 },
  group: { resourceType: 32, ownSource: 8 },
} as const
const SET = 0
const DELETE = 1
const LIST_OPERATIONS = { append: 2, subtract: 3 }

/** Changes one item of a setting that is a list. */
export interface ListChange {
  readonly list: keyof typeof LIST_OPERATIONS
  readonly item: string
}

/** Returns all settings or `names`, of any node or `nodeId`. Throws KafkaError or ClientError. */
export function readConfigs(
  requests: AdminRequests,
  resource: ConfigResource,
  nodeId?: number,
  names: readonly string[] | null = null,
): Promise<Map<string, ConfigValue>> {
  const { ownSource, to, named, checked } = partsOf(resource)
  const body = { resources: [{ ...named, configurationKeys: names }], includeSynonyms: false }
  return ask(
    requests,
    { to: nodeId === undefined ? to : { nodeId }, api: describeConfigs, body },
    ({ results }) => {
      return new Map(
        checked(results[0]).configs.map(({ name, value, configSource }) => {
          return [name, { value, isOverride: configSource === ownSource }]
        }),
      )
    },
  )
}

/** Returns each setting's value, and the broker setting that would apply without an override. */
export function readInheritance(requests: AdminRequests, topic: string) {
  const { ownSource, to, named, checked } = partsOf({ topic })
  const body = { resources: [{ ...named, configurationKeys: null }], includeSynonyms: true }
  return ask(requests, { to, api: describeConfigs, body }, ({ results }) =>
    checked(results[0]).configs.map(({ name, value, synonyms }) => {
      return { name, value, inherited: synonyms.find(({ source }) => source !== ownSource) }
    }),
  )
}

/** Reads one setting of many topics in one request. It makes one attempt. */
export async function readTopicSetting(
  requests: AdminRequests,
  topics: readonly string[],
  setting: string,
): Promise<Map<string, string | null>> {
  const resources = topics.map((topic) => ({
    ...partsOf({ topic }).named,
    configurationKeys: [setting],
  }))
  const body = { resources, includeSynonyms: false }
  const { results } = await requests.send({ to: 'any', api: describeConfigs, body })
  return new Map(
    results.map((one) => [
      one.resourceName,
      succeeded(one, one.resourceName).configs[0]?.value ?? null,
    ]),
  )
}

/** Sets some settings, resets those that are null, and leaves the others unchanged. */
export async function alterConfigs(
  requests: AdminRequests,
  resource: ConfigResource,
  changes: Readonly<Record<string, ConfigChanges[string] | ListChange>>,
  validateOnly = false,
): Promise<void> {
  const { to, named, checked } = partsOf(resource)
  const configs = Object.entries(changes).map(([name, value]) => {
    if (value === null) return { name, configOperation: DELETE, value }
    if (typeof value === 'object' && 'list' in value) {
      return { name, configOperation: LIST_OPERATIONS[value.list], value: value.item }
    }
    return { name, configOperation: SET, value: String(value) }
  })
  const body = { resources: [{ ...named, configs }], validateOnly }
  const target = to === 'any' ? 'controller' : to
  await ask(
    requests,
    { to: target, api: incrementalAlterConfigs, body, isChange: true },
    ({ responses }) => {
      checked(responses[0])
    },
  )
}

function partsOf(resource: ConfigResource) {
  const [[kind, id]] = Object.entries(resource) as [[keyof typeof KINDS, string | number]]
  const { resourceType, ownSource } = KINDS[kind]
  const resourceName = String(id)
  const to: Target = typeof id === 'number' ? { nodeId: id } : 'any'
  const checked = <T extends Outcome>(outcome: T | undefined) => {
    return kind === 'topic' ? found(outcome, resourceName) : succeeded(outcome, `${kind} ${id}`)
  }
  return { ownSource, to, named: { resourceType, resourceName }, checked }
}
