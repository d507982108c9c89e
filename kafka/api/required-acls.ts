/**
 * Types with which each API declares the ACLs that a request needs and the resources they apply to.
 * They are checked in one place (`kafka/gate.ts`), so a handler sees only the authorized parts.
 */
import { CLUSTER_NAME, type Operation, type Resource } from '../../base/security/acls.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { namesOnlyMeaning, REGISTRY_URL } from '../../base/wire/topic-meaning.ts'

/** One required permission. `T` is the request, or the part of it, that needs the permission. */
export interface Need<T> {
  readonly to: Operation
  readonly on: Resource
  /**
   * Returns the resource name, or undefined if the permission is not needed. If absent, the
   * resource is the cluster. 'any', which is valid only in `or`, matches any resource of the type.
   */
  readonly name?: 'any' | ((asked: T, naming: Naming) => string | undefined)
  /** Alternative permissions, any one of which is sufficient. */
  readonly or?: readonly Need<T>[]
}

export interface Naming {
  readonly apiVersion: number
  /** Returns the name of the topic with this ID, or undefined if there is none. */
  topicOf(id: string): string | undefined
  hasTopic(name: string): boolean
}

type ListsOf<T> = {
  [K in keyof T]-?: NonNullable<T[K]> extends readonly unknown[] ? K : never
}[keyof T]
type PartOf<L> = NonNullable<L> extends readonly (infer E)[] ? E : never

/** Parts of a request that are authorized individually. */
type PartsOf<Q, S> = {
  [K in ListsOf<Q>]: {
    readonly list: K
    /** The list in the response that holds the results for these parts. */
    readonly answers: ListsOf<S>
    readonly needs: readonly Need<PartOf<Q[K]>>[]
    /** If one part is denied, the others are not attempted and get this error. */
    readonly othersGet?: (part: PartOf<Q[K]>, naming: Naming) => number
  }
}[ListsOf<Q>]

interface Checked<Q, S> {
  /** Permissions for the whole request, checked in this order. */
  readonly whole?: readonly Need<Q>[]
  readonly parts?: readonly PartsOf<Q, S>[]
  /** ACLs that the handler checks with `context.permissions`, since they shape the response. */
  readonly within?: readonly Pick<Need<Q>, 'to' | 'on'>[]
}

/**
 * An API marked 'anybody' may be called even before authentication. One marked 'nodes' may never be
 * called by clients.
 */
export type RequiredAclsOf<Q, S> = 'anybody' | 'nodes' | Checked<Q, S>

/** The untyped form of `RequiredAclsOf` that the gate reads. */
export type RequiredAcls =
  | 'anybody'
  | 'nodes'
  | {
      readonly whole?: readonly Need<never>[]
      readonly parts?: readonly {
        readonly list: PropertyKey
        readonly answers: PropertyKey
        readonly needs: readonly Need<never>[]
        readonly othersGet?: (part: never, naming: Naming) => number
      }[]
      readonly within?: readonly Pick<Need<never>, 'to' | 'on'>[]
    }

/** Returns the name of a topic given by ID or by name. The handler reports unknown IDs. */
export function topicName(
  { name, topicId }: { readonly name: string | null; readonly topicId: string },
  { topicOf }: Naming,
): string | undefined {
  return topicId === ZERO_UUID ? (name ?? undefined) : topicOf(topicId)
}

interface ConfigResource {
  readonly resourceType: number
  readonly resourceName: string
  readonly configurationKeys?: readonly string[] | null
}

const TOPIC_CONFIG = 2
const GROUP_CONFIG = 32
/** Brokers, broker loggers and client metrics. The handler rejects unknown resource types. */
const BROKER_CONFIG = 4
const CLUSTER_CONFIGS: ReadonlySet<number> = new Set([BROKER_CONFIG, 8, 16])

/** Returns the permissions needed to describe or alter configs. */
export function configNeeds(
  to: 'describeConfigs' | 'alterConfigs',
): readonly Need<ConfigResource>[] {
  const nameIf = (type: number) => (asked: ConfigResource) =>
    asked.resourceType === type ? asked.resourceName : undefined
  const name = ({ resourceName, configurationKeys = null }: ConfigResource) =>
    namesOnlyMeaning(configurationKeys) ? resourceName : undefined
  const users: Need<ConfigResource>[] = [
    { to: 'read', on: 'topic', name },
    { to: 'write', on: 'topic', name },
  ]
  const isPublic = ({ resourceType, configurationKeys: keys }: ConfigResource) =>
    to === 'describeConfigs' &&
    resourceType === BROKER_CONFIG &&
    keys?.length === 1 &&
    keys[0] === REGISTRY_URL
  return [
    { to, on: 'topic', name: nameIf(TOPIC_CONFIG), or: to === 'describeConfigs' ? users : [] },
    { to, on: 'group', name: nameIf(GROUP_CONFIG) },
    {
      to,
      on: 'cluster',
      name: (asked) =>
        CLUSTER_CONFIGS.has(asked.resourceType) && !isPublic(asked) ? CLUSTER_NAME : undefined,
    },
  ]
}

/** Returns the names of the changed configs, for the audit log. */
export function settingNames(request: {
  readonly resources: readonly (ConfigResource & {
    readonly configs: readonly { readonly name: string }[]
  })[]
}): string[] {
  return request.resources.flatMap(({ resourceType, resourceName, configs }) =>
    configs.map(({ name }) => `${resourceType} ${resourceName} ${name}`),
  )
}
