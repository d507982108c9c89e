/**
 * Kafka's access control lists. An ACL allows or denies a principal, connecting from a host, an
 * operation on resources of one type, selected by literal name or by prefix. The numeric codes are
 * those of the wire protocol.
 */
import { normalAddress } from './quotas.ts'

export const RESOURCES = {
  topic: 2,
  group: 3,
  cluster: 4,
  transactionalId: 5,
  delegationToken: 6,
  user: 7,
} as const
export type Resource = keyof typeof RESOURCES

export const OPERATIONS = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
  createTokens: 13,
  describeTokens: 14,
  twoPhaseCommit: 15,
} as const
export type Operation = keyof typeof OPERATIONS

export const PATTERNS = { literal: 3, prefixed: 4 } as const
export const PERMISSIONS = { deny: 2, allow: 3 } as const

/** Filter codes. ANY matches every value. MATCH selects the ACLs that apply to a resource name. */
export const ANY = 1
export const MATCH = 2

/** The name of the only cluster resource. */
export const CLUSTER_NAME = 'kafka-cluster'
/** Matches everything when used as a literal resource name or as a host. */
export const WILDCARD = '*'
export const EVERYONE = 'User:*'

export interface Acl {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
  /** A principal in the form `TYPE:NAME`. */
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
}

/** Whether an ACL with this host can match a client. Host names and ranges never do. */
export const isAclHost = (host: string): boolean =>
  host === WILDCARD || normalAddress(host.replace(/%\w+$/, '')) !== undefined

/** Returns a key that is equal for two ACLs if and only if the ACLs are equal. */
export function aclKey(acl: Acl): string {
  const { resourceType, patternType, operation, permissionType } = acl
  const { resourceName, principal, host } = acl
  const codes = `${resourceType},${patternType},${operation},${permissionType}`
  return `${codes},${resourceName.length},${principal.length},${resourceName}${principal}${host}`
}

function wordFor(codes: Readonly<Record<string, number>>, code: number): string {
  for (const word in codes) if (codes[word] === code) return word
  return code === ANY ? 'any' : `${code}`
}

/** Returns the fields of an ACL or filter as human-readable names. */
export function aclWords(acl: Acl | AclFilter) {
  return {
    principal: acl.principal ?? 'any',
    permission: wordFor(PERMISSIONS, acl.permissionType),
    operation: wordFor(OPERATIONS, acl.operation),
    resource: wordFor(RESOURCES, acl.resourceType),
    name: acl.resourceName ?? 'any',
    pattern: wordFor(PATTERNS, acl.patternType),
    host: acl.host ?? 'any',
  }
}

/** Selects ACLs. A field that is null or ANY matches every value. */
export interface AclFilter {
  readonly resourceType: number
  readonly resourceName: string | null
  readonly patternType: number
  readonly principal: string | null
  readonly host: string | null
  readonly operation: number
  readonly permissionType: number
}

export function isAclMatching(filter: AclFilter, acl: Acl): boolean {
  const isSame = (wanted: number, given: number) => wanted === ANY || wanted === given
  return (
    isSame(filter.resourceType, acl.resourceType) &&
    isSame(filter.operation, acl.operation) &&
    isSame(filter.permissionType, acl.permissionType) &&
    (filter.principal === null || filter.principal === acl.principal) &&
    (filter.host === null || filter.host === acl.host) &&
    isPatternMatching(filter, acl)
  )
}

function isPatternMatching({ patternType, resourceName }: AclFilter, acl: Acl): boolean {
  if (patternType !== ANY && patternType !== MATCH && patternType !== acl.patternType) return false
  if (resourceName === null || resourceName === acl.resourceName) return true
  if (patternType !== MATCH) return false
  return acl.patternType === PATTERNS.prefixed
    ? resourceName.startsWith(acl.resourceName)
    : acl.resourceName === WILDCARD
}

/** The principal of an unauthenticated client. No client can authenticate under this name. */
export const ANONYMOUS = 'User:ANONYMOUS'
export const RESERVED_NAME = 'the name ANONYMOUS is reserved for clients without credentials'
