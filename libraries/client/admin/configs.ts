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
  cluster: { resourceType: 4, ownSource: 3 },
  subscription: { resourceType: 16, ownSource: 7 },
} as const
const SET = 0
const DELETE = 1
const LIST_OPERATIONS = { append: 2, subtract: 3 }

/** Changes one item of a setting that is a list. */
export interface ListChange {
  readonly list: keyof typeof LIST_OPERATIONS
  readonly item: string
}

/** `cluster` has the settings that apply to every broker. A subscription selects client metrics. */
type Resource = ConfigResource | 'cluster' | { readonly subscription: string }
type Changes = Readonly<Record<string, ConfigChanges[string] | ListChange>>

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
  changes: Changes,
  validateOnly = false,
): Promise<void> {
  await alterManyConfigs(requests, [[resource, changes]], validateOnly)
}

/** Like `alterConfigs`, in one request. The resources are of one kind, with at most one broker. */
export async function alterManyConfigs(
  requests: AdminRequests,
  all: readonly (readonly [Resource, Changes])[],
  validateOnly = false,
): Promise<void> {
  const parts = all.map(([resource]) => partsOf(resource))
  const resources = all.map(([, changes], at) => {
    const configs = Object.entries(changes).map(([name, value]) => {
      if (value === null) return { name, configOperation: DELETE, value }
      if (typeof value === 'object' && 'list' in value) {
        return { name, configOperation: LIST_OPERATIONS[value.list], value: value.item }
      }
      return { name, configOperation: SET, value: String(value) }
    })
    return { ...parts[at]!.named, configs }
  })
  const { to } = parts[0]!
  const body = { resources, validateOnly }
  await ask(
    requests,
    { to: to === 'any' ? 'controller' : to, api: incrementalAlterConfigs, body, isChange: true },
    ({ responses }) => void inOrder(parts, responses),
  )
}

/** Returns the settings that are set on each resource itself. A secret's value is null. */
export async function readOverrides(
  requests: AdminRequests,
  resources: readonly Resource[],
): Promise<Map<string, string | null>[]> {
  const parts = resources.map(partsOf)
  if (parts.length === 0) return []
  const asked = parts.map(({ named }) => ({ ...named, configurationKeys: null }))
  const body = { resources: asked, includeSynonyms: false }
  return ask(requests, { to: parts[0]!.to, api: describeConfigs, body }, ({ results }) =>
    inOrder(parts, results).map(({ configs }, at) => {
      const own = configs.filter(({ configSource }) => configSource === parts[at]!.ownSource)
      return new Map(own.map(({ name, value }) => [name, value]))
    }),
  )
}

/** Returns the result of each resource, and throws for the first that has failed. */
function inOrder<T extends Outcome & { readonly resourceName: string }>(
  parts: readonly ReturnType<typeof partsOf>[],
  results: readonly T[],
): T[] {
  const byName = new Map(results.map((one) => [one.resourceName, one]))
  return parts.map(({ named, checked }) => checked(byName.get(named.resourceName)))
}

function partsOf(resource: Resource) {
  const named = resource === 'cluster' ? { cluster: '' } : resource
  const [[kind, id]] = Object.entries(named) as [[keyof typeof KINDS, string | number]]
  const { resourceType, ownSource } = KINDS[kind]
  const resourceName = String(id)
  const to: Target = typeof id === 'number' ? { nodeId: id } : 'any'
  const checked = <T extends Outcome>(outcome: T | undefined) => {
    return kind === 'topic'
      ? found(outcome, resourceName)
      : succeeded(outcome, `${kind} ${id}`.trim())
  }
  return { ownSource, to, named: { resourceType, resourceName }, checked }
}
