/** Reads the parts of a cluster that a cluster file describes, in a few requests. */
import { type Acl, ANY } from '../../base/security/acls.ts'
import { SECURITY_DISABLED } from '../../base/wire/errors.ts'
import { isInternalTopic, VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import { findAcls } from '../../libraries/client/admin/acls.ts'
import { readConfigs, readOverrides } from '../../libraries/client/admin/configs.ts'
import { listQuotas } from '../../libraries/client/admin/quotas.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import type { Quota, QuotaEntity } from '../../libraries/client/admin/types.ts'
import { listUsers } from '../../libraries/client/admin/users.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import type { ClusterFile, TopicEntry, Values } from './cluster-file.ts'

export interface ClusterState {
  /** The dynamic settings of the whole cluster. */
  readonly settings: Values
  /** The effective settings of one broker. */
  readonly brokerSettings: ReadonlyMap<string, string | null>
  readonly topics: ReadonlyMap<string, Required<TopicEntry>>
  /** Whether the user can see any topic, whether or not `topics` has it. */
  readonly hasTopics: boolean
  /** Undefined if the cluster enforces none. */
  readonly acls: readonly Acl[] | undefined
  /** The users with SCRAM credentials. */
  readonly users: ReadonlySet<string>
  readonly quotas: readonly Quota[]
}

export const EVERY_ACL = {
  resourceType: ANY,
  resourceName: null,
  patternType: ANY,
  principal: null,
  host: null,
  operation: ANY,
  permissionType: ANY,
}

/** A reassignment sets and removes these. */
const isManaged = (name: string): boolean => name.includes('.throttled.')

export const quotaKey = ({ user, clientId, ip }: QuotaEntity): string =>
  JSON.stringify({ user, clientId, ip })

/**
 * Reads only the kinds of things that `file` has, so that a team can apply a file of topics without
 * any permission on the cluster. Without a file, it reads everything.
 */
export async function readState(
  requests: AdminRequests,
  file?: ClusterFile,
): Promise<ClusterState> {
  const { brokers, topics: all } = await requests.retried(() => readMetadata(requests, null))
  const visible = all.filter(({ name, isInternal }) => {
    return name !== null && !isInternal && !isInternalTopic(name) && !name.startsWith(VERIFY_PREFIX)
  })
  const named = new Set(Object.keys({ ...file?.topics, ...file?.queues }))
  const wanted = visible.filter(({ name }) => file === undefined || named.has(name!))
  const has = (...sections: (keyof ClusterFile)[]) =>
    file === undefined || sections.some((section) => file[section] !== undefined)
  const resources = wanted.map(({ name }) => ({ topic: name! }))
  const [overrides, [settings], broker, acls, users, quotas] = await Promise.all([
    readOverrides(requests, resources),
    has('settings') ? readOverrides(requests, ['cluster']) : [],
    has('settings', 'users', 'roles') ? readConfigs(requests, { broker: brokers[0]!.nodeId }) : [],
    has('users', 'roles') ? findAcls(requests, [EVERY_ACL]).catch(unlessDisabled) : [],
    has('users') ? listUsers(requests) : [],
    has('users', 'quotas') ? listQuotas(requests) : [],
  ])
  const topics = wanted.map(({ name, partitions }, at) => {
    // A partition that is being moved has additional replicas.
    const replicas = partitions.reduce(
      (least, one) => Math.min(least, one.replicaNodes.length),
      1e9,
    )
    const entry = { partitions: partitions.length, replicas, settings: valuesOf(overrides[at]) }
    return [name!, entry] as const
  })
  return {
    settings: valuesOf(settings),
    brokerSettings: new Map([...broker].map(([name, { value }]) => [name, value])),
    topics: new Map(topics),
    hasTopics: visible.length > 0,
    acls,
    users: new Set(users.map(({ name }) => name)),
    quotas,
  }
}

const unlessDisabled = (error: unknown): undefined => {
  if (!hasCode(error, [SECURITY_DISABLED])) throw error
}

/** Leaves out secrets, whose values are hidden. */
function valuesOf(overrides: ReadonlyMap<string, string | null> = new Map()): Values {
  const shown = [...overrides].filter(([name, value]) => value !== null && !isManaged(name))
  return Object.fromEntries(shown.sort()) as Values
}
