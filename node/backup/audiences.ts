/** Finds out who can read a topic without a permission of their own, so a restore can compare. */

import { isLoopbackHost } from '../../base/address.ts'
import {
  type Acl,
  EVERYONE,
  OPERATIONS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
} from '../../base/security/acls.ts'
import {
  Authorizer,
  type AuthorizerOptions,
  ROLE,
  type Subject,
} from '../../base/security/authorizer.ts'
import { normalAddress } from '../../base/security/quotas.ts'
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

type MayRead = (client: Subject, topic: string) => boolean

function readersOf(acls: Iterable<Acl>, options: AuthorizerOptions | undefined): MayRead {
  if (options === undefined) return () => true
  const authorizer = new Authorizer(options)
  for (const acl of acls) authorizer.add(acl)
  return (client, topic) => authorizer.allows(client, OPERATIONS.read, RESOURCES.topic, topic)
}

/** Returns who may read because of these ACLs, whatever the settings are. */
const grantedBy = (acls: readonly Acl[]) =>
  readersOf(acls, { superUsers: new Set(), allowsWithoutAcl: false })

const principalOf = (audience: Audience) => (audience === 'users' ? STRANGER : ANONYMOUS)
const isMembership = ({ resourceType }: Acl) => resourceType === RESOURCES.user
const isDenial = ({ permissionType }: Acl) => permissionType === PERMISSIONS.deny

/** Returns the audiences that can read a topic from any host. */
export function audiencesIn(
  image: MetadataImage,
  settings: Settings,
): (topic: string) => Audience[] {
  const mayRead = readersOf(image.acls.values(), nodeSecurity(settings).authorization)
  const admitted = admittedBy(image, settings)
  return (topic) =>
    admitted.filter((one) => mayRead({ principal: principalOf(one), host: '' }, topic))
}

/** Stands for all the clients of an audience that the ACLs treat alike. */
interface Member extends Subject {
  readonly audience: Audience
}

/** Returns a stranger of each audience, for each host that the ACLs name and for any other. */
function strangersOf(audiences: readonly Audience[], acls: readonly Acl[]): Member[] {
  const named = acls.flatMap(({ host }) => (host === WILDCARD ? [] : (normalAddress(host) ?? host)))
  const hosts = [...new Set(['', ...named])]
  return audiences.flatMap((audience) => {
    const from = hosts.filter((host) => audience !== 'local' || !host || isLoopbackHost(host))
    return from.map((host) => ({ audience, principal: principalOf(audience), host }))
  })
}

/** Returns the users whom the ACLs may deny something, by their name or through a role. */
function deniableUsersOf(acls: readonly Acl[]): string[] {
  const names = acls.flatMap((acl) => (isDenial(acl) || isMembership(acl) ? acl.principal : []))
  const isUser = (name: string) => !name.startsWith(ROLE) && name !== EVERYONE && name !== ANONYMOUS
  return [...new Set(names)].filter(isUser)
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
  const { authorization } = nodeSecurity(settings)
  const present = [...image.acls.values()]
  const readsNow = readersOf(present, authorization)
  const willRead = readersOf([...present, ...added], authorization)
  const readHere = readersOf(saved, authorization)
  const wasGranted = grantedBy(saved)
  const wasNamed = grantedBy(saved.filter((acl) => acl.principal !== EVERYONE))
  const wasDenied = grantedBy(
    saved.flatMap((acl) => {
      if (isMembership(acl)) return acl
      return isDenial(acl) ? { ...acl, permissionType: PERMISSIONS.allow } : []
    }),
  )
  const couldRead = (one: Member, topic: string, audiences: readonly Audience[] | undefined) => {
    if (audiences === undefined && isOwn) return readHere(one, topic)
    const isSuperUser = authorization?.superUsers.has(one.principal) === true
    if (isSuperUser && one.audience === 'users') return true
    const lostRole = wasGranted({ ...one, principal: STRANGER }, topic) && !wasGranted(one, topic)
    if (!isSuperUser && (lostRole || wasDenied(one, topic))) return false
    if (audiences?.includes(one.audience)) return true
    if (one.audience === 'users') return wasGranted(one, topic)
    // An ACL for everyone does not tell whether its cluster let anonymous clients connect.
    return (audiences === undefined || one.host !== '') && wasNamed(one, topic)
  }
  const strangers = strangersOf(admittedBy(image, settings), [...present, ...saved])
  const users = deniableUsersOf(saved)
  return ({ name, sourceTopic = name, audiences }) => {
    const isNew = (one: Member) =>
      !(image.topics.has(name) && readsNow(one, name)) && !couldRead(one, sourceTopic, audiences)
    return strangers.some((stranger) => {
      if (!willRead(stranger, name)) return false
      const alike = stranger.audience === 'users' ? users : []
      const named = alike.map((principal) => ({ ...stranger, principal }))
      return isNew(stranger) || named.some((one) => willRead(one, name) && isNew(one))
    })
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
