import {
  aclWords,
  CLUSTER_NAME,
  OPERATIONS,
  RESOURCES,
  type Acl as StoredAcl,
} from '../../base/security/acls.ts'
import { ROLE, type Verdict } from '../../base/security/authorizer.ts'
import { normalAddress } from '../../base/security/quotas.ts'
import { SCRAM } from '../../base/security/scram.ts'
import { userKey } from '../../kafka/metadata/image/image.ts'
import { ENTITY_TYPES, listQuotas } from '../../libraries/client/admin/quotas.ts'
import type { QuotaEntity } from '../../libraries/client/admin/types.ts'
import { listUsers } from '../../libraries/client/admin/users.ts'
import type { AccessDecision, Acl, Quota, User } from '../api/access.ts'
import type { RequestOf } from '../api/routes.ts'
import { expectPermission, invalidRequest } from '../server/errors.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import { type Paging, pageOf, searchFor } from './lists.ts'
import type { UserCluster } from './user-cluster.ts'

export const ACCESS_HANDLERS: Handlers = {
  async users(request, { cluster }) {
    const all = await listUsers(adminRequests(cluster))
    const authorizer = cluster.node.member.authorizer?.current()
    const isWanted = searchFor(request)
    const users = all
      .filter(({ name }) => isWanted(name))
      .map(({ name, mechanisms }): User => {
        const principal = `User:${name}`
        // Memberships that are limited to one client address are left out.
        const roles = authorizer?.rolesOf({ principal, host: '*' }) ?? []
        return {
          name,
          mechanisms,
          roles: roles.map((role) => role.slice(ROLE.length)),
          isSuperUser: authorizer?.isSuperUser(principal) ?? false,
        }
      })
    return pageOf(users, request, ({ name }) => name)
  },

  acls(request, { cluster }) {
    expectPermission(cluster.permissions, 'describe', 'cluster')
    const acls = [...cluster.image.acls.values()].map(aclOf).filter(aclSearch(request, cluster))
    const nameOf = (acl: Acl) => [acl.principal, acl.resource, acl.name, acl.operation].join('\n')
    const isEnabled = cluster.node.member.authorizer !== undefined
    return { ...pageOf(acls, request, nameOf), isEnabled }
  },

  async quotas(request, { cluster }) {
    const all = await listQuotas(adminRequests(cluster))
    const nameOf = ({ entity }: Quota) =>
      entity.map((one) => `${one.type}=${one.name ?? ''}`).join()
    const isWanted = searchFor(request)
    const quotas = all.map(({ entity, limits }) => ({
      entity: Object.entries(entity).map(([field, name]) => {
        return { type: ENTITY_TYPES[field as keyof QuotaEntity], name }
      }),
      limits: Object.entries(limits).map(([name, value]) => ({ name, value })),
    }))
    const wanted = quotas.filter(
      // A default applies to every name that has no quota of its own.
      (quota) => isWanted(nameOf(quota)) || quota.entity.every(({ name }) => name === null),
    )
    return pageOf(wanted, request, nameOf)
  },

  explainAccess,
}

/**
 * Returns a predicate for the ACLs that contain the searched text, and for those that apply to a
 * resource or a user of that name: by a prefix, a wildcard or a role.
 */
function aclSearch(request: Paging, { node, image }: UserCluster): (acl: Acl) => boolean {
  const text = request.search?.trim() ?? ''
  const contains = searchFor({ search: text })
  const user = text.replace(/^User:/i, '')
  const acls = [...image.acls.values()]
  const isPrincipal = /^(User|Role):/i.test(text)
  const isUser =
    user !== text ||
    Object.values(SCRAM).some(({ code }) => image.users.has(userKey(code, user))) ||
    acls.some(({ principal }) => principal === `User:${user}`)
  // A membership may be limited to one client address.
  const hosts = isUser ? [...new Set(acls.map(({ host }) => host))] : []
  const authorizer = node.member.authorizer?.current()
  const roles = hosts.flatMap(
    (host) => authorizer?.rolesOf({ principal: `User:${user}`, host }) ?? [],
  )
  const principals = new Set(isUser ? ['User:*', ...roles] : [])
  return ({ principal, name, pattern }) =>
    contains(principal) ||
    contains(name) ||
    principals.has(principal) ||
    (!isPrincipal && (pattern === 'prefixed' ? text.startsWith(name) : name === '*'))
}

const aclOf = (acl: StoredAcl): Acl => aclWords(acl) as Acl

/** Users may ask about their own requests, but only those who may list ACLs see the ACL itself. */
function explainAccess(request: RequestOf<'explainAccess'>, context: ApiContext): AccessDecision {
  const { user, permissions, node } = context.cluster
  const { principal = user.principal, operation, resource } = request
  const host = request.host === undefined ? user.host : normalAddress(request.host)
  const name = resource === 'cluster' ? CLUSTER_NAME : request.name
  if (name === undefined) throw invalidRequest(`\`name\` is required for a ${resource}`)
  if (host === undefined) throw invalidRequest('`host` must be an IP address')
  if (!principal.includes(':')) throw invalidRequest('`principal` must look like User:alice')
  if (principal !== user.principal || host !== user.host) {
    expectPermission(permissions, 'describe', 'cluster')
  }
  const verdict = node.member.authorizer
    ?.current()
    .explain({ principal, host }, OPERATIONS[operation], RESOURCES[resource], name)
  if (verdict === undefined) {
    const explanation = 'Every request is allowed, because no client authenticates.'
    return { isAllowed: true, basis: 'no-authorizer', explanation, acl: null, command: null }
  }
  const { isAllowed, basis, acl } = verdict
  return {
    isAllowed,
    basis,
    explanation: explanationOf(verdict, principal),
    acl: acl !== undefined && permissions.allows('describe', 'cluster') ? aclOf(acl) : null,
    command:
      basis === 'no-match' ? grantCommand(context.cluster, { ...request, principal, name }) : null,
  }
}

function explanationOf({ basis }: Verdict, principal: string): string {
  return {
    'super-user': `${principal} is a super user, so ACLs do not apply.`,
    'deny-acl': 'An ACL denies this request. A deny ACL overrides every allow ACL.',
    'allow-acl': 'An ACL allows this request, and none denies it.',
    'no-acl': 'The resource has no ACLs, and allow.everyone.if.no.acl.found is true.',
    'no-match': `No ACL allows this request for ${principal} from this address.`,
  }[basis]
}

const RESOURCE_OPTIONS: Readonly<Record<string, string>> = {
  topic: '--topic',
  group: '--group',
  transactionalId: '--transactional-id',
}

function grantCommand(
  cluster: UserCluster,
  request: RequestOf<'explainAccess'> & { principal: string; name: string },
): string | null {
  const { principal, operation, resource, name } = request
  const option = RESOURCE_OPTIONS[resource]
  if (!principal.startsWith('User:') || (option === undefined && resource !== 'cluster'))
    return null
  const word = operation.replace(/[A-Z]/g, '-$&').toLowerCase()
  const target = option === undefined ? '--cluster' : `${option}=${name}`
  return cluster.command('acl allow', [word], [`--user=${principal.slice(5)}`, target]) || null
}
