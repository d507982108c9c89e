/** Chooses the source's ACLs by the resources that they match, whichever users they name. */
import { type Acl, OPERATIONS } from '../../base/security/acls.ts'
import { AclSet, containsAny, isAllow, isOn, type Pattern } from './acl-set.ts'

/** These operations on the cluster give no access to an existing resource. */
const HARMLESS = [OPERATIONS.create, OPERATIONS.idempotentWrite]

export interface Move {
  /** The topics and groups to which an ACL can be narrowed. */
  readonly moving: readonly Pattern[]
  /** The topics, groups and transactional IDs whose permissions must not change. */
  readonly others: readonly Pattern[]
  /** Whether this cluster may have topics that did not come from the source. */
  readonly hasOwn: boolean
}

export function chooseAcls(theirs: AclSet, ours: AclSet, { moving, others, hasOwn }: Move): Acl[] {
  const reachesOthers = containsAny(others)
  const named = theirs.valid.filter(isOn('group', 'transactionalId'))
  const patterns = [...moving, ...named].filter((one) => !reachesOthers(one))
  // Mutation test: mirror-copy-all-acls
  const narrowed = theirs.within(patterns)
  const global = theirs.valid.filter(isOn('cluster', 'user', 'delegationToken'))
  if (!hasOwn) return [...global, ...narrowed]
  // The first ACL on an open cluster would lock out all other users.
  const harmless = global
    .filter((acl) => isOn('cluster')(acl) && (!ours.mayBeOpen || ours.guards(acl)))
    .flatMap((acl) => HARMLESS.map((operation) => ({ ...acl, operation })))
    .filter((acl) => theirs.implies(acl))
  return [...new AclSet(harmless).within(global), ...narrowed]
}

/** Returns a test for the ACLs that would undo a deletion which the source has not made too. */
export function undoesAny(deleted: readonly Acl[], theirs: AclSet): (acl: Acl) => boolean {
  const revoked = new AclSet(deleted.filter((acl) => theirs.implies(acl)))
  const allowed = Map.groupBy(revoked.valid.filter(isAllow), ({ principal }) => principal)
  return (acl) => {
    const wider = new AclSet([acl])
    return (
      revoked.implies(acl) || (allowed.get(acl.principal) ?? []).some((it) => wider.implies(it))
    )
  }
}
