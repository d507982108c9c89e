/** Finds out who can read a topic without a permission of their own, so a restore can compare. */

import { isLoopbackHost } from '../../base/address.ts'
import { type Acl, OPERATIONS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { Authorizer, type AuthorizerOptions } from '../../base/security/authorizer.ts'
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

interface Client {
  readonly principal: string
  readonly host: string
}

type MayRead = (client: Client, topic: string) => boolean

const ANY_USER: Client = { principal: STRANGER, host: '' }
const ANY_ANONYMOUS: Client = { principal: ANONYMOUS, host: '' }

function readersOf(acls: readonly Acl[], options: AuthorizerOptions | undefined): MayRead {
  if (options === undefined) return () => true
  const authorizer = new Authorizer(options)
  for (const acl of acls) authorizer.add(acl)
  return (client, topic) => authorizer.allows(client, OPERATIONS.read, RESOURCES.topic, topic)
}

const readersIn = (image: MetadataImage, settings: Settings, added: readonly Acl[]) =>
  readersOf([...image.acls.values(), ...added], nodeSecurity(settings).authorization)

/** Returns who may read because of these ACLs, whatever the settings are. */
const grantedBy = (acls: readonly Acl[]) =>
  readersOf(acls, { superUsers: new Set(), allowsWithoutAcl: false })

/** Returns the audiences of any topic, once the cluster also has the `added` ACLs. */
export function audiencesIn(
  image: MetadataImage,
  settings: Settings,
  added: readonly Acl[] = [],
): (topic: string) => Audience[] {
  const mayRead = readersIn(image, settings, added)
  const admitted = admittedBy(image, settings)
  return (topic) =>
    admitted.filter((one) => mayRead(one === 'users' ? ANY_USER : ANY_ANONYMOUS, topic))
}

interface Restore {
  /** The ACLs of the backup, and those of them that the restore adds. */
  readonly saved: readonly Acl[]
  readonly added: readonly Acl[]
  /** Whether this cluster made the backup. */
  readonly isOwn: boolean
}

interface RestoredTopic {
  readonly name: string
  readonly sourceTopic?: string
  readonly audiences?: readonly Audience[]
}

/**
 * Returns a test for whether a restore lets a client read a topic without a permission of its own,
 * although it can neither do that now nor could in the backup's cluster.
 */
export function opensIn(
  image: MetadataImage,
  settings: Settings,
  { saved, added, isOwn }: Restore,
): (topic: RestoredTopic) => boolean {
  const [audiencesNow, audiencesAfter] = [[], added].map((acls) =>
    audiencesIn(image, settings, acls),
  )
  const willRead = readersIn(image, settings, added)
  const wasGranted = grantedBy(saved)
  const denials = saved.filter(({ permissionType }) => permissionType === PERMISSIONS.deny)
  const wasDenied = grantedBy(denials.map((acl) => ({ ...acl, permissionType: PERMISSIONS.allow })))
  const denied = denials.map(({ principal, host }) => {
    return { principal: principal === 'User:*' ? STRANGER : principal, host }
  })
  return ({ name, sourceTopic = name, audiences }) => {
    const now = image.topics.has(name) ? audiencesNow!(name) : []
    const gained = audiencesAfter!(name).filter((one) => !now.includes(one))
    if (gained.length === 0) return false
    if (denied.some((one) => wasDenied(one, sourceTopic) && willRead(one, name))) return true
    // If a backup of another cluster does not say who could read a topic, only its ACLs are known.
    const granted: Audience[] = wasGranted(ANY_USER, sourceTopic) ? ['users'] : []
    const before = audiences ?? (isOwn ? audiencesAfter!(sourceTopic) : granted)
    return gained.some((one) => !before.includes(one))
  }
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
