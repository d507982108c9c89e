/**
 * ACL authorization with the semantics of Kafka's StandardAuthorizer: a deny overrides any allow, a
 * resource without ACLs gets the configured default, and super users may do everything.
 *
 * Roles are an extension. `Role:NAME` is a principal with its own ACLs, which also apply to its
 * members. A member is any user who is allowed all operations on the user resource of that name.
 *
 * ACLs are indexed by principal, so the cost of a check does not depend on their total number.
 */
import { assert } from '../assert.ts'
import {
  type Acl,
  EVERYONE,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
} from './acls.ts'
import { normalAddress } from './quotas.ts'

export const ROLE = 'Role:'

/** The principal that makes a request, and its client address. */
export interface Subject {
  readonly principal: string
  readonly host: string
}

export interface AuthorizerOptions {
  /** Principals that bypass all ACLs. */
  readonly superUsers: ReadonlySet<string>
  /** Whether to allow access to a resource that no ACL matches. */
  readonly allowsWithoutAcl: boolean
}

/** The reason why a request is allowed or denied. */
export interface Verdict {
  readonly isAllowed: boolean
  /** With `no-acl`, the resource has no ACLs at all, and the configured default applies. */
  readonly basis: 'super-user' | 'deny-acl' | 'allow-acl' | 'no-acl' | 'no-match'
  readonly acl?: Acl
}

type Lists = Map<string, Acl[]>

/** The ACLs of one principal for one resource type, by resource name. */
class PrincipalAcls {
  readonly literal: Lists = new Map()
  readonly prefixed: Lists = new Map()
}

/** The ACL index for one resource type. */
class ResourceTypeIndex {
  readonly principals = new Map<string, PrincipalAcls>()
  /** The number of ACLs for each resource name, across all principals. */
  readonly literal = new Map<string, number>()
  readonly prefixed = new Map<string, number>()
  /** The prefix lengths in use, so that a client cannot slow a check down with a long name. */
  readonly lengths = new Map<number, number>()

  /** Returns the prefixes of `name` that appear in a prefixed ACL. */
  prefixesOf(name: string): string[] {
    const prefixes: string[] = []
    for (const length of this.lengths.keys()) {
      if (length > name.length) continue
      const prefix = name.slice(0, length)
      if (this.prefixed.has(prefix)) prefixes.push(prefix)
    }
    return prefixes
  }
}

/**
 * Maps an operation to those that imply it. Implication applies to allow ACLs, not to deny ACLs.
 */
const IMPLIED: ReadonlyMap<number, readonly number[]> = new Map([
  [OPERATIONS.describe, [OPERATIONS.read, OPERATIONS.write, OPERATIONS.delete, OPERATIONS.alter]],
  [OPERATIONS.describeConfigs, [OPERATIONS.alterConfigs]],
])

export class Authorizer {
  readonly #options: AuthorizerOptions
  readonly #kinds = new Map<number, ResourceTypeIndex>()

  constructor(options: AuthorizerOptions) {
    this.#options = options
  }

  add(acl: Acl): void {
    const kind = this.#kinds.get(acl.resourceType) ?? new ResourceTypeIndex()
    this.#kinds.set(acl.resourceType, kind)
    const own = kind.principals.get(acl.principal) ?? new PrincipalAcls()
    kind.principals.set(acl.principal, own)
    const place = acl.patternType === PATTERNS.prefixed ? 'prefixed' : 'literal'
    const list = own[place].get(acl.resourceName)
    if (list === undefined) own[place].set(acl.resourceName, [acl])
    else list.push(acl)
    count(kind[place], acl.resourceName, 1)
    if (place === 'prefixed') count(kind.lengths, acl.resourceName.length, 1)
  }

  /** Removes an ACL, which must be the same object that was added. */
  remove(acl: Acl): void {
    const kind = this.#kinds.get(acl.resourceType)
    const own = kind?.principals.get(acl.principal)
    const place = acl.patternType === PATTERNS.prefixed ? 'prefixed' : 'literal'
    const list = own?.[place].get(acl.resourceName) ?? []
    const at = list.indexOf(acl)
    assert(kind !== undefined && own !== undefined && at >= 0, 'a removed ACL was added before')
    list.splice(at, 1)
    if (list.length === 0) own[place].delete(acl.resourceName)
    if (own.literal.size + own.prefixed.size === 0) kind.principals.delete(acl.principal)
    count(kind[place], acl.resourceName, -1)
    if (place === 'prefixed') count(kind.lengths, acl.resourceName.length, -1)
  }

  allows(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    if (this.#options.superUsers.has(subject.principal)) return true
    const kind = this.#kinds.get(resourceType)
    if (kind === undefined) return this.#options.allowsWithoutAcl
    let isAllowed = false
    const prefixes = kind.prefixesOf(name)
    for (const principal of this.#namesOf(subject)) {
      for (const list of listsFor(kind.principals.get(principal), name, prefixes)) {
        for (const acl of list) {
          if (!isFrom(acl, subject.host) || !isFor(acl, operation)) continue
          if (acl.permissionType === PERMISSIONS.deny) return false
          isAllowed = true
        }
      }
    }
    if (isAllowed || !this.#options.allowsWithoutAcl) return isAllowed
    return prefixes.length === 0 && !kind.literal.has(name) && !kind.literal.has(WILDCARD)
  }

  /** Like `allows`, but slower, and also names the ACL that decides. */
  explain(subject: Subject, operation: number, resourceType: number, name: string): Verdict {
    const isAllowed = this.allows(subject, operation, resourceType, name)
    if (this.isSuperUser(subject.principal)) return { isAllowed, basis: 'super-user' }
    const kind = this.#kinds.get(resourceType)
    const prefixes = kind?.prefixesOf(name) ?? []
    const deciding = isAllowed ? PERMISSIONS.allow : PERMISSIONS.deny
    const acl = this.#namesOf(subject)
      .flatMap((principal) => listsFor(kind?.principals.get(principal), name, prefixes).flat())
      .filter((one) => isFrom(one, subject.host) && isFor(one, operation))
      .find((one) => one.permissionType === deciding)
    if (acl !== undefined) return { isAllowed, basis: isAllowed ? 'allow-acl' : 'deny-acl', acl }
    return { isAllowed, basis: isAllowed ? 'no-acl' : 'no-match' }
  }

  isSuperUser(principal: string): boolean {
    return this.#options.superUsers.has(principal)
  }

  /** Returns true if the operation is allowed on any resource of the type, existing or not. */
  allowsAny(subject: Subject, operation: number, resourceType: number): boolean {
    // As in Kafka, check an arbitrary name first, which covers super users and wildcards.
    if (this.allows(subject, operation, resourceType, 'hardcode')) return true
    const kind = this.#kinds.get(resourceType)
    if (kind === undefined) return false
    const denied = { literal: new Set<string>(), prefixed: new Set<string>() }
    const allowed = { literal: new Set<string>(), prefixed: new Set<string>() }
    for (const principal of this.#namesOf(subject)) {
      const own = kind.principals.get(principal)
      for (const place of ['literal', 'prefixed'] as const) {
        for (const [name, list] of own?.[place] ?? []) {
          for (const acl of list) {
            if (!isFrom(acl, subject.host)) continue
            if (acl.operation !== operation && acl.operation !== OPERATIONS.all) continue
            const isDenial = acl.permissionType === PERMISSIONS.deny
            ;(isDenial ? denied : allowed)[place].add(name)
          }
        }
      }
    }
    if (denied.literal.has(WILDCARD)) return false
    if (allowed.literal.has(WILDCARD)) return true
    const isFree = (name: string) =>
      !kind.prefixesOf(name).some((prefix) => denied.prefixed.has(prefix))
    return (
      [...allowed.literal].some((name) => !denied.literal.has(name) && isFree(name)) ||
      [...allowed.prefixed].some(isFree)
    )
  }

  /** Returns the roles of a subject, sorted. */
  rolesOf(subject: Subject): string[] {
    const users = this.#kinds.get(RESOURCES.user)
    if (users === undefined) return []
    const roles = new Set<string>()
    const own = [subject.principal, EVERYONE]
    for (const principal of own) {
      for (const [name, list] of users.principals.get(principal)?.literal ?? []) {
        if (name.startsWith(ROLE) && list.some((acl) => isMember(acl, subject))) roles.add(name)
      }
    }
    const isDenied = (role: string) =>
      own.some((principal) =>
        listsFor(users.principals.get(principal), role, users.prefixesOf(role)).some((list) =>
          list.some((acl) => isFrom(acl, subject.host) && deniesMembership(acl)),
        ),
      )
    return [...roles].filter((role) => !isDenied(role)).sort()
  }

  #namesOf(subject: Subject): readonly string[] {
    const { principal } = subject
    const own = principal === EVERYONE ? [principal] : [principal, EVERYONE]
    return this.#kinds.has(RESOURCES.user) ? [...own, ...this.rolesOf(subject)] : own
  }
}

function isMember(acl: Acl, { host }: Subject): boolean {
  const isAll = acl.operation === OPERATIONS.all && acl.permissionType === PERMISSIONS.allow
  return isAll && isFrom(acl, host)
}

const deniesMembership = (acl: Acl) =>
  acl.operation === OPERATIONS.all && acl.permissionType === PERMISSIONS.deny

function listsFor(
  own: PrincipalAcls | undefined,
  name: string,
  prefixes: readonly string[],
): Acl[][] {
  if (own === undefined) return []
  const lists: Acl[][] = []
  const literal = own.literal.get(name)
  if (literal !== undefined) lists.push(literal)
  const forAll = name === WILDCARD ? undefined : own.literal.get(WILDCARD)
  if (forAll !== undefined) lists.push(forAll)
  for (const prefix of prefixes) {
    const list = own.prefixed.get(prefix)
    if (list !== undefined) lists.push(list)
  }
  return lists
}

function count<K>(counts: Map<K, number>, key: K, by: number): void {
  const sum = (counts.get(key) ?? 0) + by
  if (sum > 0) counts.set(key, sum)
  else counts.delete(key)
}

function isFor(acl: Acl, operation: number): boolean {
  if (acl.operation === operation || acl.operation === OPERATIONS.all) return true
  const isAllowing = acl.permissionType === PERMISSIONS.allow
  return isAllowing && IMPLIED.get(operation)?.includes(acl.operation) === true
}

function isFrom(acl: Acl, from: string): boolean {
  const { host } = acl
  return host === WILDCARD || host === from || (host.includes(':') && addressOf(acl) === from)
}

const addresses = new WeakMap<Acl, string>()

/**
 * Returns an ACL's IPv6 host in the form that connections report. ACLs written for Kafka spell out
 * all eight groups, and an IPv4-mapped address stands for the IPv4 address.
 */
function addressOf(acl: Acl): string {
  const address = addresses.get(acl) ?? normalAddress(acl.host) ?? acl.host
  addresses.set(acl, address)
  return address
}
