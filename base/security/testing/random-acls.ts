/**
 * A reference authorizer that scans all ACLs, and a randomized comparison of the real authorizer
 * against it.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../sim/random.ts'
import { type Acl, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../acls.ts'
import { Authorizer, type AuthorizerOptions, type Subject } from '../authorizer.ts'

const ACLS_MAX = 30
const CHECKS_PER_SET = 50

/** Makes each decision by a linear scan of all ACLs. */
class Reference {
  readonly acls: Acl[] = []
  readonly #options: AuthorizerOptions

  constructor(options: AuthorizerOptions) {
    this.#options = options
  }

  #covering(resourceType: number, name: string): Acl[] {
    return this.acls.filter((acl) => {
      if (acl.resourceType !== resourceType) return false
      if (acl.patternType === PATTERNS.prefixed) return name.startsWith(acl.resourceName)
      return acl.resourceName === name || acl.resourceName === '*'
    })
  }

  #isOwn(acl: Acl, principals: readonly string[], host: string): boolean {
    return principals.includes(acl.principal) && (acl.host === '*' || acl.host === host)
  }

  rolesOf({ principal, host }: Subject): string[] {
    const own = [principal, 'User:*']
    const members = this.acls.filter(
      (acl) =>
        acl.resourceType === RESOURCES.user &&
        acl.patternType === PATTERNS.literal &&
        acl.resourceName.startsWith('Role:') &&
        acl.operation === OPERATIONS.all &&
        acl.permissionType === PERMISSIONS.allow &&
        this.#isOwn(acl, own, host),
    )
    const isExpelled = (role: string) =>
      this.#covering(RESOURCES.user, role).some(
        (acl) =>
          acl.operation === OPERATIONS.all &&
          acl.permissionType === PERMISSIONS.deny &&
          this.#isOwn(acl, own, host),
      )
    return [...new Set(members.map((acl) => acl.resourceName))].filter((role) => !isExpelled(role))
  }

  allows(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    if (this.#options.superUsers.has(subject.principal)) return true
    const principals = [subject.principal, 'User:*', ...this.rolesOf(subject)]
    const covering = this.#covering(resourceType, name)
    if (covering.length === 0) return this.#options.allowsWithoutAcl
    const own = covering.filter((acl) => this.#isOwn(acl, principals, subject.host))
    const { all, read, write, describe, describeConfigs, alterConfigs } = OPERATIONS
    const denies = (acl: Acl) => acl.operation === operation || acl.operation === all
    const implying: readonly number[] =
      operation === describe
        ? [read, write, OPERATIONS.delete, OPERATIONS.alter]
        : operation === describeConfigs
          ? [alterConfigs]
          : []
    if (own.some((acl) => acl.permissionType === PERMISSIONS.deny && denies(acl))) return false
    return own.some(
      (acl) =>
        acl.permissionType === PERMISSIONS.allow &&
        (denies(acl) || implying.includes(acl.operation)),
    )
  }

  /** Kafka's rule for producers without a transactional ID. */
  allowsAny(subject: Subject, operation: number, resourceType: number): boolean {
    if (this.allows(subject, operation, resourceType, 'hardcode')) return true
    const principals = [subject.principal, 'User:*', ...this.rolesOf(subject)]
    const own = this.acls.filter(
      (acl) =>
        acl.resourceType === resourceType &&
        this.#isOwn(acl, principals, subject.host) &&
        (acl.operation === operation || acl.operation === OPERATIONS.all),
    )
    const denials = own.filter((acl) => acl.permissionType === PERMISSIONS.deny)
    const isLiteral = (acl: Acl) => acl.patternType === PATTERNS.literal
    if (denials.some((acl) => isLiteral(acl) && acl.resourceName === '*')) return false
    return own.some((acl) => {
      if (acl.permissionType !== PERMISSIONS.allow) return false
      if (isLiteral(acl) && acl.resourceName === '*') return true
      return !denials.some((denial) =>
        isLiteral(denial)
          ? isLiteral(acl) && denial.resourceName === acl.resourceName
          : acl.resourceName.startsWith(denial.resourceName),
      )
    })
  }
}

const PRINCIPALS = ['User:a', 'User:b', 'User:*', 'Role:x', 'Role:xy']
const NAMES = ['a', 'ab', 'abc', 'b', 'ba', '*', '*a', 'Role:x', 'Role:xy', 'Role:']
const HOSTS = ['*', '*', '10.0.0.1', '10.0.0.2']
/** Operations with and without implications. The list is short so that random ACLs overlap. */
const USED = [
  OPERATIONS.all,
  OPERATIONS.read,
  OPERATIONS.alter,
  OPERATIONS.describe,
  OPERATIONS.describeConfigs,
  OPERATIONS.alterConfigs,
]
const TYPES = [RESOURCES.topic, RESOURCES.group, RESOURCES.user]

/** Compares the two authorizers on random cases, and fails with the first that differs. */
export function compareRandomCases(seed: number, cases: number): void {
  const random = new SimRandom(seed)
  const one = <T>(of: readonly T[]): T => of[random.below(of.length)]!
  const operations = USED
  let allowed = 0
  for (let set = 0; set < cases / CHECKS_PER_SET; set++) {
    const options = {
      superUsers: new Set(random.below(10) === 0 ? ['User:b'] : []),
      allowsWithoutAcl: random.below(3) === 0,
    }
    const reference = new Reference(options)
    const authorizer = new Authorizer(options)
    for (let i = random.below(ACLS_MAX); i > 0; i--) {
      const acl: Acl = {
        resourceType: one(TYPES),
        resourceName: one(NAMES),
        patternType: one([PATTERNS.literal, PATTERNS.literal, PATTERNS.prefixed]),
        principal: one(PRINCIPALS),
        host: one(HOSTS),
        operation: one(operations),
        permissionType: one([PERMISSIONS.allow, PERMISSIONS.allow, PERMISSIONS.deny]),
      }
      reference.acls.push(acl)
      authorizer.add(acl)
      if (random.below(4) > 0) continue
      const [gone] = reference.acls.splice(random.below(reference.acls.length), 1)
      authorizer.remove(gone!)
    }
    for (let check = 0; check < CHECKS_PER_SET; check++) {
      const subject = { principal: one(PRINCIPALS), host: one(HOSTS.slice(2)) }
      const [operation, type, name] = [one(operations), one(TYPES), one(NAMES)]
      const isAny = check % 4 === 0
      const found = isAny
        ? authorizer.allowsAny(subject, operation, type)
        : authorizer.allows(subject, operation, type, name)
      const expected = isAny
        ? reference.allowsAny(subject, operation, type)
        : reference.allows(subject, operation, type, name)
      if (found !== expected) {
        const asked = JSON.stringify({ subject, operation, type, name, isAny })
        assert.fail(
          `seed ${seed}, set ${set}: ${found} for ${asked} of ${JSON.stringify(reference.acls)}`,
        )
      }
      if (found) allowed++
    }
  }
  assert.ok(allowed > cases / 10 && allowed < cases * 0.9, `${allowed} are allowed`)
}
