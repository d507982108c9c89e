/** Validates AlterConfigs and IncrementalAlterConfigs requests and generates their records. */

import {
  BROKER_ID_NOT_REGISTERED,
  INVALID_CONFIG,
  INVALID_REQUEST,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import type { AlterConfigsRequest } from '../../../base/wire/messages/33-alter-configs.ts'
import type { IncrementalAlterConfigsRequest } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import { ALLOW_ALL } from '../../client-permissions.ts'
import {
  alterIncrementally,
  alterWhole,
  type Changes,
  checkInternalTopic,
  isRefused,
  type Refused,
  type ResourceKind,
} from '../../config/alter.ts'
import { parseOverride } from '../../config/listener-overrides.ts'
import { replay } from '../image/apply.ts'
import { ELR_FEATURE } from '../image/features.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import { nextRepairs } from '../partitions/leadership.ts'
import { type Author, decideOwners, type Requested } from '../security/dead-letter-owners.ts'
import { decideClaims } from '../security/queue-claims.ts'
import { MIN_ISR_SETTING } from './bootstrap-records.ts'
import type { View } from './decision.ts'
import { decideInPortions, mapInPortions, type PortionDeps } from './portions.ts'

export interface ConfigOutcome {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly resourceType: number
  readonly resourceName: string
}

export interface Decided {
  readonly records: MetadataRecord[]
  readonly result: { readonly responses: ConfigOutcome[] }
}

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
  readonly configs: Iterable<Requested>
}

type Kind = { readonly kind: ResourceKind } | Refused

const KINDS: ReadonlyMap<number, ResourceKind> = new Map([
  [RESOURCE.topic, 'topic'],
  [RESOURCE.broker, 'broker'],
  [RESOURCE.group, 'group'],
  [RESOURCE.clientMetrics, 'clientMetrics'],
])

export interface ConfigRequest {
  readonly resources: readonly Resource[]
}

const keyOf = ({ resourceType, resourceName }: Resource) => `${resourceType}/${resourceName}`

/** The changes of each resource are atomic, as in Kafka, but those of a large request are not. */
export async function alterInPortions<R extends ConfigRequest>(
  request: R,
  deps: PortionDeps,
  decide: (view: View, portion: R) => Decided,
): Promise<Decided['result']> {
  const keyed = await mapInPortions(deps, request.resources, (one) => [keyOf(one), one] as const)
  const portions = await decideInPortions(deps, keyed, (view, resources) =>
    decide(view, { ...request, resources }),
  )
  return { responses: portions.flatMap(({ responses }) => responses) }
}

export function decideWholeConfigs(
  view: View,
  request: AlterConfigsRequest,
  author?: Author,
): Decided {
  const { image, settings } = view
  return decideAll(view, request, author, (kind, resource) => {
    const current = overridesOf(image, resource.resourceType, resource.resourceName)
    return alterWhole(kind, current, [...resource.configs], settings)
  })
}

export function decideIncrementalConfigs(
  view: View,
  request: IncrementalAlterConfigsRequest,
  author?: Author,
): Decided {
  const { image, settings } = view
  return decideAll(view, request, author, (kind, resource) => {
    const current = overridesOf(image, resource.resourceType, resource.resourceName)
    const changes = [...resource.configs].map(({ name, configOperation, value }) => ({
      name,
      operation: configOperation,
      value,
    }))
    return alterIncrementally(kind, current, changes, settings)
  })
}

function decideAll<R extends Resource>(
  view: View,
  { resources, validateOnly }: { readonly resources: readonly R[]; readonly validateOnly: boolean },
  author: Author | undefined,
  decide: (kind: ResourceKind, resource: R) => Changes | Refused,
): Decided {
  const { image } = view
  const counts = new Map<string, number>()
  for (const resource of resources) {
    counts.set(keyOf(resource), (counts.get(keyOf(resource)) ?? 0) + 1)
  }
  const records: MetadataRecord[] = []
  const responses: ConfigOutcome[] = []
  for (const resource of resources) {
    const { resourceType, resourceName } = resource
    const kind: Kind =
      counts.get(keyOf(resource))! > 1
        ? {
            error: INVALID_REQUEST,
            message: `Duplicate resource '${resourceName}' in the request.`,
          }
        : kindOf(image, resourceType, resourceName)
    const changes = 'error' in kind ? kind : checkMinIsr(image, kind, decide(kind.kind, resource))
    const outcome =
      resourceType === RESOURCE.broker
        ? checkListeners(image, resourceName, changes)
        : checkInternal(resource, changes)
    const owned = isRefused(outcome) ? outcome : decideOwner(image, resource, outcome, author)
    const rejected = 'error' in owned ? owned : undefined
    responses.push({
      errorCode: rejected?.error ?? 0,
      errorMessage: rejected?.message ?? null,
      resourceType,
      resourceName,
    })
    if (isRefused(outcome) || 'error' in owned) continue
    records.push(...owned)
    for (const [name, value] of outcome) {
      records.push({ type: 'ConfigRecord', resourceType, resourceName, name, value })
    }
  }
  const result = { responses }
  if (validateOnly) return { records: [], result }
  return { records: [...records, ...consequences(view, records)], result }
}

function checkInternal({ resourceName }: Resource, changes: Changes | Refused): Changes | Refused {
  if (isRefused(changes) || !isInternalTopic(resourceName)) return changes
  return checkInternalTopic(changes) ?? changes
}

/** Records who made the dead-letter settings of a group, and which of its claims are denied. */
function decideOwner(
  image: MetadataImage,
  { resourceType, resourceName: group, configs }: Resource,
  changes: Changes,
  author: Author | undefined,
): MetadataRecord[] | Refused {
  if (resourceType !== RESOURCE.group) return []
  const change = { group, changes, requested: configs }
  const decided = decideOwners(image, change, author)
  if (Array.isArray(decided)) {
    return [...decided, ...decideClaims(image, change, author?.permissions ?? ALLOW_ALL)]
  }
  const { deniedTopic } = decided
  const message = `Configuring dead letters requires the Write permission on topic ${deniedTopic}.`
  return { error: TOPIC_AUTHORIZATION_FAILED, message }
}

/**
 * Rejects a setting for a listener that the broker does not have, or for a cluster default, that no
 * broker has. The registrations are used because the controller's own listeners may differ.
 */
function checkListeners(
  image: MetadataImage,
  brokerName: string,
  changes: Changes | Refused,
): Changes | Refused {
  if (isRefused(changes)) return changes
  const listeners = new Set(
    [...image.brokers.values()]
      .filter(({ id }) => brokerName === '' || id === Number(brokerName))
      .flatMap(({ endpoints }) => endpoints.map(({ name }) => name.toUpperCase())),
  )
  for (const [name, value] of changes) {
    const listener = parseOverride(name)?.listener
    if (value === null || listener === undefined || listeners.has(listener)) continue
    const subject = brokerName === '' ? 'no broker has a' : `broker ${brokerName} has no`
    const message = `Cannot set ${name}, because ${subject} listener named ${listener}.`
    return { error: INVALID_REQUEST, message }
  }
  return changes
}

/** With ELR enabled, `min.insync.replicas` must be set cluster-wide and not per broker. */
function checkMinIsr(
  image: MetadataImage,
  { kind }: { readonly kind: ResourceKind },
  changes: Changes | Refused,
): Changes | Refused {
  if (isRefused(changes) || !changes.has(MIN_ISR_SETTING)) return changes
  if ((image.features.get(ELR_FEATURE) ?? 0) === 0) return changes
  const value = changes.get(MIN_ISR_SETTING)
  if (kind === 'broker' && value !== null) {
    const message =
      `Broker-level ${MIN_ISR_SETTING} cannot be altered while ELR is enabled; set it for the ` +
      'whole cluster.'
    return { error: INVALID_CONFIG, message }
  }
  if (kind === 'brokerDefault' && value === null) {
    const message = `Cluster-level ${MIN_ISR_SETTING} cannot be removed while ELR is enabled.`
    return { error: INVALID_CONFIG, message }
  }
  return changes
}

/** Settings that affect which replicas may be elected leader. */
const ELECTION_SETTINGS: ReadonlySet<string> = new Set([
  'min.insync.replicas',
  'unclean.leader.election.enable',
  'flush',
  'flush.policy',
])

/**
 * Returns the partition changes that must be in the same batch as the config change. For example,
 * lowering `min.insync.replicas` can clear the ELR, because its members may then miss acknowledged
 * records.
 */
function consequences(view: View, records: readonly MetadataRecord[]): MetadataRecord[] {
  const concerns = records.some(
    (record) => record.type === 'ConfigRecord' && ELECTION_SETTINGS.has(record.name),
  )
  if (!concerns) return []
  const { image, nextOffset, settings } = view
  const offset = nextOffset + records.length - 1
  const after = replay(image, records, offset, Math.max(image.epoch, 0)).image
  return nextRepairs(new ClusterRules(after, settings), CONSEQUENCES_MAX)
}

/** The limit on those partition changes. A batch with more would be too large to write anyway. */
const CONSEQUENCES_MAX = 100_000

/** Returns the kind of the resource, or an error if it does not exist or cannot be altered. */
function kindOf(image: MetadataImage, type: number, name: string): Kind {
  const kind = KINDS.get(type)
  const rejected = (message: string) => ({ error: INVALID_REQUEST, message })
  if (kind === undefined) return rejected(`Unsupported resource type ${type}.`)
  if (kind === 'broker') return brokerKind(image, name)
  if (name === '') {
    const what = { topic: 'topic', group: 'group', clientMetrics: 'client metrics' }[
      kind as 'topic' | 'group' | 'clientMetrics'
    ]
    return rejected(`Default ${what} resources are not allowed; specify a name.`)
  }
  if (kind === 'topic' && !image.topics.has(name)) {
    const message = `The topic '${name}' does not exist.`
    return { error: UNKNOWN_TOPIC_OR_PARTITION, message }
  }
  return { kind }
}

function brokerKind(image: MetadataImage, name: string): Kind {
  if (name === '') return { kind: 'brokerDefault' }
  if (!/^\d{1,10}$/.test(name)) {
    const message = `Invalid broker name '${name}': it must be a broker ID.`
    return { error: INVALID_REQUEST, message }
  }
  if (image.brokers.has(Number(name))) return { kind: 'broker' }
  return { error: BROKER_ID_NOT_REGISTERED, message: `No node with id ${name} found.` }
}
