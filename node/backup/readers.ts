/** Finds out who can read a topic in this cluster, for the plan of a restore. */

import { type Acl, OPERATIONS, PATTERNS, RESOURCES, WILDCARD } from '../../base/security/acls.ts'
import { Authorizer } from '../../base/security/authorizer.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'

/** Stands for the readers of a topic that a client can read without an ACL. */
export const EVERYBODY = 'everybody'
/** Kafka's ID of the security protocol. */
const PLAINTEXT = 0

/**
 * Returns a function that lists the readers of a topic once the cluster also has the `added` ACLs:
 * the super users and the principals of its ACLs, or only `EVERYBODY`.
 */
export function readersIn(
  image: MetadataImage,
  settings: Settings,
  added: readonly Acl[],
): (topic: string) => string[] {
  const { authorization } = nodeSecurity(settings)
  if (authorization === undefined) return () => [EVERYBODY]
  if (authorization.superUsers.has(ANONYMOUS) && hasAnonymousListener(image, settings)) {
    return () => [EVERYBODY]
  }
  const acls = [...image.acls.values(), ...added]
  const authorizer = new Authorizer(authorization)
  for (const acl of acls) authorizer.add(acl)
  // A topic's name cannot contain the wildcard, so a prefix that ends in it is a unique key.
  const byPattern = Map.groupBy(
    acls.filter(({ resourceType }) => resourceType === RESOURCES.topic),
    (acl) => acl.resourceName + (acl.patternType === PATTERNS.prefixed ? WILDCARD : ''),
  )
  const superUsers = [...authorization.superUsers].filter((name) => name !== ANONYMOUS)
  return (topic) => {
    const prefixes = Array.from({ length: topic.length + 1 }, (_, end) => topic.slice(0, end))
    const patterns = [topic, ...prefixes.map((prefix) => prefix + WILDCARD)]
    const matching = patterns.flatMap((pattern) => byPattern.get(pattern) ?? [])
    if (matching.length === 0 && authorization.allowsWithoutAcl) return [EVERYBODY]
    const granted = matching
      .filter((acl) => acl.operation === OPERATIONS.read || acl.operation === OPERATIONS.all)
      .filter((acl) => authorizer.allows(acl, OPERATIONS.read, RESOURCES.topic, topic))
      .map(({ principal, host }) => (host === WILDCARD ? principal : `${principal} from ${host}`))
    return [...new Set([...superUsers, ...granted])].sort()
  }
}

function hasAnonymousListener({ brokers }: MetadataImage, settings: Settings): boolean {
  // A broker also registers its controller listener, which serves no client, and as PLAINTEXT.
  const internal = settings.list('controller.listener.names').map((name) => name.toUpperCase())
  const endpoints = [...brokers.values()].flatMap((broker) => broker.endpoints)
  return (
    nodeSecurity(settings).anonymousListeners.length > 0 ||
    endpoints.some((one) => one.securityProtocol === PLAINTEXT && !internal.includes(one.name))
  )
}
