/**
 * Chooses the source's ACLs for a partial move. A topic's ACLs follow the source until the topic is
 * promoted, and a user's other ACLs until the first of that user's topics is.
 */
import { type Acl, EVERYONE, OPERATIONS, RESOURCES } from '../../base/security/acls.ts'
import { AclSet, containsAny, isAllow, type Pattern, prefixOf } from './acl-set.ts'

const DESCRIBING: readonly number[] = [OPERATIONS.describe, OPERATIONS.describeConfigs]
/** The operations on the cluster that applications use, as opposed to administrators. */
const CLIENT_OPERATIONS = [
  ...DESCRIBING,
  OPERATIONS.create,
  OPERATIONS.idempotentWrite,
  OPERATIONS.all,
]

export interface Move {
  readonly topics: readonly Pattern[]
  /** The groups that read `topics`. */
  readonly readers: readonly Pattern[]
  /** The selected names and prefixes, whose topics may not exist yet. */
  readonly selected: readonly Pattern[]
  /** The topics that were promoted earlier. */
  readonly promoted: readonly Pattern[]
  /** The topics and groups whose permissions must not change. */
  readonly others: readonly Pattern[]
  /** Whether this cluster may have applications for which the source's ACLs were not written. */
  readonly hasOwn: boolean
}

const isOnCluster = ({ resourceType }: Acl) => resourceType === RESOURCES.cluster

const isOfApplication = ({ resourceType, operation }: Acl) =>
  resourceType === RESOURCES.cluster
    ? CLIENT_OPERATIONS.includes(operation)
    : resourceType === RESOURCES.group || resourceType === RESOURCES.transactionalId

/** Returns a test for the principals that these topic ACLs let in. */
function usersOf(acls: readonly Acl[]): (principal: string) => boolean {
  const allowed = acls.filter(isAllow)
  const users = new Set(allowed.flatMap(({ principal }) => [principal, EVERYONE]))
  const isPublic = allowed.some(
    ({ principal, operation }) => principal === EVERYONE && !DESCRIBING.includes(operation),
  )
  return (principal) => isPublic || users.has(principal)
}

/** `needed` are the other ACLs of the topics' users, whether or not they are `chosen`. */
export function chooseAcls(theirs: AclSet, ours: AclSet, move: Move) {
  const { topics, readers, promoted, hasOwn } = move
  const [reachesOthers, reachesTopics] = [containsAny(move.others), containsAny(topics)]
  // A name without a topic may belong to a team that has already moved.
  const selected = move.selected.filter(
    (one) => !reachesOthers(one) && (promoted.length === 0 || reachesTopics(one)),
  )
  // Mutation test: mirror-copy-all-acls
  const ofTopics = theirs.within([...topics, ...selected])

  // Everyone is a user of a topic that needs no ACL, and moves with the first such topic.
  const isOpen = (one: Pattern) => ours.mayBeOpen === true && !ours.guards(one)
  const isPublic = (one: Pattern) => isOpen(one) && !theirs.guards(one)
  const isUser = topics.some(isPublic) && !promoted.some(isPublic) ? () => true : usersOf(ofTopics)
  const hasMoved = usersOf([
    ...theirs.within(promoted),
    ...ours.within(promoted).filter(({ principal }) => principal !== EVERYONE),
  ])
  // The future groups and transactional IDs of an application are unknown, so none is narrowed.
  const fits = (acl: Acl) => {
    if (isOnCluster(acl)) {
      const revealsOwn = hasOwn && DESCRIBING.includes(acl.operation)
      return !isOpen(acl) && !revealsOwn && acl.operation !== OPERATIONS.all
    }
    const prefix = prefixOf(acl)
    if (prefix !== undefined && !hasOwn) return true
    return !reachesOthers(acl) && !(prefix === '' && isOpen(acl))
  }
  const candidates = theirs.valid.filter(isOfApplication)
  const needed = candidates.filter(({ principal }) => isUser(principal))
  const fitting = needed.filter((acl) => !hasMoved(acl.principal) && fits(acl))
  // A deny ACL comes along where it limits one of those, whichever user it names.
  const denied = candidates
    .filter((acl) => !isAllow(acl) && (acl.principal === EVERYONE || !hasMoved(acl.principal)))
    .filter((acl) => !isOnCluster(acl) || acl.operation === OPERATIONS.all || fits(acl))
  const ofUsers = new AclSet([...fitting.filter(isAllow), ...new AclSet(denied).within(fitting)])
  const ofReaders = theirs.within(readers).filter((acl) => !ofUsers.implies(acl))
  // The first ACL on an open cluster locks out everyone else, so it gets all of them or none.
  const ofCluster = hasOwn ? [] : theirs.valid.filter(isOnCluster).filter(isOpen)
  return {
    chosen: [...ofCluster, ...ofTopics, ...ofUsers.valid, ...ofReaders],
    needed: needed.filter(isAllow),
    isMoving: (principal: string) => isUser(principal) && !hasMoved(principal),
  }
}
