/** Describes a running cluster as a cluster file. */
import { type Acl, aclKey, aclWords, WILDCARD } from '../../base/security/acls.ts'
import { ROLE } from '../../base/security/authorizer.ts'
import { QUEUE_ENABLE } from '../config/topic-log-config.ts'
import type { ClusterFile, TopicEntry, UserEntry } from './cluster-file.ts'
import { membership, type PlainGrant } from './grants.ts'
import type { ClusterState } from './state.ts'

const USER = 'User:'

export function fileOf(state: ClusterState): ClusterFile {
  const { acls = [] } = state
  const byPrincipal = Map.groupBy(acls, ({ principal }) => principal)
  const namesOf = (type: string) =>
    [...byPrincipal.keys()].flatMap((one) => (one.startsWith(type) ? one.slice(type.length) : []))
  const users = [...new Set([...state.users, ...namesOf(USER)])].sort().map((name) => {
    const own = byPrincipal.get(USER + name) ?? []
    const roles = own.flatMap((acl) => roleOf(acl) ?? []).sort()
    const grants = grantsOf(own.filter((acl) => roleOf(acl) === undefined))
    const entry: UserEntry = {
      ...(!state.users.has(name) && { password: false }),
      ...(roles.length > 0 && { roles }),
      ...(grants.length > 0 && { grants }),
    }
    return [name, entry] as const
  })
  const roles = [...new Set([...namesOf(ROLE), ...users.flatMap(([, one]) => one.roles ?? [])])]
    .sort()
    .map((name) => [name, { grants: grantsOf(byPrincipal.get(ROLE + name) ?? []) }] as const)
  const topics: [string, TopicEntry][] = []
  const queues: [string, TopicEntry][] = []
  for (const name of [...state.topics.keys()].sort()) {
    const { settings: all, ...shape } = state.topics.get(name)!
    const { [QUEUE_ENABLE]: enable, ...others } = all
    const [section, settings] = enable === 'true' ? [queues, others] : [topics, all]
    section.push([name, { ...shape, ...(Object.keys(settings).length > 0 && { settings }) }])
  }
  return {
    settings: state.settings,
    topics: Object.fromEntries(topics),
    queues: Object.fromEntries(queues),
    roles: Object.fromEntries(roles),
    users: Object.fromEntries(users),
    quotas: state.quotas.map(({ entity, limits }) => ({ ...entity, limits })),
  }
}

function roleOf(acl: Acl): string | undefined {
  const role = acl.resourceName.slice(ROLE.length)
  return role !== '' && aclKey(acl) === aclKey(membership(acl.principal, role)) ? role : undefined
}

function grantsOf(acls: readonly Acl[]): PlainGrant[] {
  const groups = Map.groupBy(acls.map(aclWords), ({ resource, name, pattern, host, permission }) =>
    JSON.stringify([resource, name, pattern, host, permission]),
  )
  return [...groups.keys()].sort().map((key) => {
    const group = groups.get(key)!
    const { resource, name, pattern, host, permission } = group[0]!
    const needsPattern = name.includes(WILDCARD) && (name !== WILDCARD || pattern === 'prefixed')
    return {
      [permission]: group.map(({ operation }) => operation).sort(),
      resource,
      ...(resource !== 'cluster' && { name: pattern === 'prefixed' ? name + WILDCARD : name }),
      ...(needsPattern && { pattern }),
      ...(host !== WILDCARD && { host }),
    } as PlainGrant
  })
}
