/** The ACLs of one cluster, and the part of them that concerns only the resources that move. */

import {
  type Acl,
  ANONYMOUS,
  ANY,
  aclKey,
  aclWords,
  EVERYONE,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  type Resource,
  WILDCARD,
} from '../../base/security/acls.ts'
import { commandOf as shellCommandOf } from '../../base/shell-command.ts'
import { SECURITY_DISABLED } from '../../base/wire/errors.ts'
import { validationError } from '../../kafka/metadata/security/acls.ts'
import { findAcls } from '../../libraries/client/admin/acls.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import { type Openness, readOpenness } from './openness.ts'
import { isRejection, type Side } from './sides.ts'

const ALL_ACLS = {
  resourceType: ANY,
  resourceName: null,
  patternType: ANY,
  principal: null,
  host: null,
  operation: ANY,
  permissionType: ANY,
}

export type Pattern = Pick<Acl, 'resourceType' | 'resourceName' | 'patternType'>

export const isAllow = ({ permissionType }: Acl) => permissionType === PERMISSIONS.allow

/** A name such as `orders-*` is a prefix. */
export function topicPattern(name: string): Pattern {
  const prefix = /^([^*]+)\*$/.exec(name)?.[1]
  const patternType = prefix === undefined ? PATTERNS.literal : PATTERNS.prefixed
  return { resourceType: RESOURCES.topic, resourceName: prefix ?? name, patternType }
}

export function patternOf(resource: Resource, resourceName: string): Pattern {
  return { resourceType: RESOURCES[resource], resourceName, patternType: PATTERNS.literal }
}

export function isOn(...resources: Resource[]): (pattern: Pattern) => boolean {
  return ({ resourceType }) => resources.some((one) => RESOURCES[one] === resourceType)
}

/** Returns '' for the wildcard, and undefined for a single name. */
function prefixOf({ resourceName, patternType }: Pattern): string | undefined {
  if (patternType === PATTERNS.prefixed) return resourceName
  return resourceName === WILDCARD ? '' : undefined
}

/** Returns the keys of all patterns that contain this one, from the wildcard to its own. */
function keysOf(pattern: Pattern): string[] {
  const [type, prefix] = [pattern.resourceType, prefixOf(pattern)]
  const name = prefix ?? pattern.resourceName
  const keys = Array.from({ length: name.length + 1 }, (_, at) => `${type}*${name.slice(0, at)}`)
  return prefix === undefined ? [...keys, `${type}=${name}`] : keys
}

const keyOf = (pattern: Pattern) => keysOf(pattern).at(-1)!

/** Returns a test for the patterns that contain one of these. */
export function containsAny(patterns: readonly Pattern[]): (pattern: Pattern) => boolean {
  const keys = new Set(patterns.flatMap(keysOf))
  return (pattern) => keys.has(keyOf(pattern))
}

export function describeAcl(acl: Acl): string {
  const { permission, principal, operation, resource, name, pattern, host } = aclWords(acl)
  const from = host === WILDCARD ? '' : ` from ${host}`
  return `${permission} ${principal} ${operation} on ${pattern} ${resource} ${name}${from}`
}

/** Returns the command that adds an ACL, or its description if `odradek acl` cannot express it. */
export function commandOf(acl: Acl): string {
  const { permission, principal, operation, resource, name, pattern, host } = aclWords(acl)
  const [, type, user] = /^(User|Role):(.+)$/.exec(principal) ?? []
  if (!type || isOn('user', 'delegationToken')(acl)) return describeAcl(acl)
  const options = [
    `--${type.toLowerCase()}=${user}`,
    resource === 'cluster' ? '--cluster' : `--${resource.replace('Id', '-id')}=${name}`,
  ]
  if (pattern === 'prefixed') options.push('--prefix')
  if (host !== WILDCARD) options.push(`--host=${host}`)
  return shellCommandOf('odradek acl', [permission, operation], options) || describeAcl(acl)
}

export class AclSet {
  readonly valid: readonly Acl[]
  readonly invalid: readonly Acl[]
  /** Why the cluster's ACLs cannot be used. It is empty if they can. */
  readonly absence: string
  readonly mayBeOpen: Openness['mayBeOpen']
  readonly admitsAnyone: Openness['admitsAnyone']
  readonly admitsAnonymous: Openness['admitsAnonymous']
  readonly #byPattern: ReadonlyMap<string, readonly Acl[]>

  constructor(acls: readonly Acl[], openness: Openness = {}, absence = '') {
    this.valid = acls.filter((acl) => validationError(acl) === undefined)
    this.invalid = acls.filter((acl) => validationError(acl) !== undefined)
    this.absence = absence
    this.mayBeOpen = openness.mayBeOpen
    this.admitsAnyone = openness.admitsAnyone
    this.admitsAnonymous = openness.admitsAnonymous
    this.#byPattern = Map.groupBy(this.valid, keyOf)
  }

  static async read(side: Side): Promise<AclSet> {
    const openness = await readOpenness(side)
    try {
      return new AclSet(await findAcls(side.requests, [ALL_ACLS]), openness)
    } catch (error) {
      if (!isRejection(error)) throw error
      const absence = `${side.name} responded ${error.message}`
      if (!hasCode(error, [SECURITY_DISABLED]))
        return new AclSet([], { ...openness, mayBeOpen: undefined }, absence)
      return new AclSet([], { ...openness, mayBeOpen: true }, `${side.name} has no authorizer`)
    }
  }

  /** Returns the topics that the ACLs name, in the notation of `--topics`. */
  topicNames(): string[] {
    return this.valid
      .filter(isOn('topic'))
      .map((acl) => prefixOf(acl)?.concat('*') ?? acl.resourceName)
  }

  /** Returns the ACLs that apply to all resources of a pattern, each limited to that pattern. */
  on(pattern: Pattern): Acl[] {
    const { resourceName, patternType } = pattern
    const acls = keysOf(pattern).flatMap((key) => this.#byPattern.get(key) ?? [])
    return acls.map((acl) => ({ ...acl, resourceName, patternType }))
  }

  /** Whether the cluster has this ACL, possibly with a wider pattern or for all operations. */
  implies(acl: Acl): boolean {
    const fields = ['principal', 'host', 'permissionType'] as const
    const isSame = (one: Acl) =>
      fields.every((field) => one[field] === acl[field]) &&
      [acl.operation, OPERATIONS.all].includes(one.operation)
    return keysOf(acl).some((key) => this.#byPattern.get(key)?.some(isSame))
  }

  /** Returns the other cluster's ACLs on a topic that this one is known to lack. */
  lacks(other: AclSet, topic: string): Acl[] {
    return this.absence ? [] : other.on(topicPattern(topic)).filter((acl) => !this.implies(acl))
  }

  /** Whether the resource is known to be open to every user. */
  isOpen(pattern: Pattern): boolean {
    return this.mayBeOpen === true && !this.guards(pattern)
  }

  /** Whether an ACL lets a client without credentials read a topic, if a listener admits it. */
  grantsAnonymous(topic: string): boolean {
    const acls = this.on(topicPattern(topic)).filter(
      ({ principal, operation }) =>
        (principal === EVERYONE || principal === ANONYMOUS) &&
        (operation === OPERATIONS.read || operation === OPERATIONS.all),
    )
    return acls.some(isAllow) && acls.every((acl) => isAllow(acl) || acl.host !== WILDCARD)
  }

  /** Whether the resource is known to be closed to users without an ACL. */
  guards(pattern: Pattern): boolean {
    return this.mayBeOpen === false || this.on(pattern).length > 0
  }

  /**
   * Returns ACLs that decide as these do inside the patterns, and match nothing else. An ACL that
   * is too wide is repeated on the patterns inside it, so no allow ACL escapes a deny ACL.
   */
  within(patterns: readonly Pattern[]): Acl[] {
    const roots = new Map(patterns.map((pattern) => [keyOf(pattern), pattern]))
    const rootOf = (pattern: Pattern) => keysOf(pattern).find((key) => roots.has(key))
    const acls = [
      ...this.valid.filter((acl) => rootOf(acl) !== undefined),
      ...[...roots].flatMap(([key, pattern]) => (rootOf(pattern) === key ? this.on(pattern) : [])),
    ]
    return [...new Map(acls.map((acl) => [aclKey(acl), acl])).values()]
  }
}
