/** Finds out who can read a topic without a permission of their own, so a restore can compare. */

import { isLoopbackHost } from '../../base/address.ts'
import { type Acl, OPERATIONS, RESOURCES } from '../../base/security/acls.ts'
import { Authorizer } from '../../base/security/authorizer.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'

/**
 * `users` means every client that has authenticated. `maybe-anonymous` also applies if a broker has
 * an SSL listener, and this node cannot tell whether that requires a certificate. `local` means the
 * anonymous clients on a broker's own machine.
 */
export type Audience = 'users' | 'local' | 'anonymous' | 'maybe-anonymous'

/** Kafka's IDs of the security protocols without SASL. */
const PLAINTEXT = 0
const SSL = 1
/** No ACL can name this principal. */
const STRANGER = 'User:'

/** Returns the audiences of any topic, once the cluster also has the `added` ACLs. */
export function audiencesIn(
  image: MetadataImage,
  settings: Settings,
  added: readonly Acl[] = [],
): (topic: string) => Audience[] {
  const { authorization } = nodeSecurity(settings)
  const authorizer = authorization && new Authorizer(authorization)
  for (const acl of [...image.acls.values(), ...added]) authorizer?.add(acl)
  const admitted = admittedBy(image, settings)
  return (topic) => {
    const mayRead = (principal: string) =>
      authorizer?.allows({ principal, host: '' }, OPERATIONS.read, RESOURCES.topic, topic) ?? true
    return admitted.filter((one) => mayRead(one === 'users' ? STRANGER : ANONYMOUS))
  }
}

/** Returns the audiences that a cluster with these ACLs has, whatever its settings are. */
export function audiencesGrantedBy(acls: readonly Acl[]): (topic: string) => Audience[] {
  const authorizer = new Authorizer({ superUsers: new Set(), allowsWithoutAcl: false })
  for (const acl of acls) authorizer.add(acl)
  const user = { principal: STRANGER, host: '' }
  return (topic) =>
    authorizer.allows(user, OPERATIONS.read, RESOURCES.topic, topic) ? ['users'] : []
}

function admittedBy({ brokers }: MetadataImage, settings: Settings): Audience[] {
  // A broker also registers its controller listener, which serves no client, and as PLAINTEXT.
  const internal = settings.list('controller.listener.names').map((name) => name.toUpperCase())
  const endpoints = [...brokers.values()]
    .flatMap((broker) => broker.endpoints)
    .filter(({ name }) => !internal.includes(name))
  const own = new Set(settings.clientListeners.map(({ name }) => name))
  const anonymous = [
    ...nodeSecurity(settings).anonymousListeners,
    ...endpoints.filter(({ securityProtocol }) => securityProtocol === PLAINTEXT),
  ]
  if (anonymous.some(({ host }) => !isLoopbackHost(host))) {
    return ['users', 'local', 'anonymous', 'maybe-anonymous']
  }
  const admitted: Audience[] = anonymous.length > 0 ? ['users', 'local'] : ['users']
  const isUnknown = endpoints.some((one) => one.securityProtocol === SSL && !own.has(one.name))
  return isUnknown ? [...admitted, 'maybe-anonymous'] : admitted
}
