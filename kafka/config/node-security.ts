/**
 * Derives a node's security from its listeners. With a separate switch for each protection, one
 * forgotten switch would undo the others. The rules are:
 *
 * 1. Nothing is open by default. A listener that the operator writes declares who may connect.
 * 2. A client that has authenticated has only what was granted.
 * 3. No port gives more than the client listeners do.
 *
 * Administrators come from the settings and not from ACLs, so `doctor` can check them without a
 * running cluster, and nobody can delete the last administrator's permissions.
 */

import { type Address, hostPort, isLoopbackHost } from '../../base/address.ts'
import { UserError } from '../../base/errors.ts'
import { ANONYMOUS } from '../../base/security/acls.ts'
import type { AuthorizerOptions } from '../../base/security/authorizer.ts'
import { firstUsersOf } from './first-users.ts'
import { overrideName } from './listener-overrides.ts'
import type { ListenerAddress } from './listeners.ts'
import { AUTHORIZER, superUsersIn } from './security.ts'
import type { Settings } from './settings.ts'

export interface NodeSecurity {
  /** Undefined if every client may do everything, in which case there is no audit log either. */
  readonly authorization: AuthorizerOptions | undefined
  /** The listeners that serve clients without credentials. */
  readonly anonymousListeners: readonly ListenerAddress[]
  /** Who can connect to the controller listener as a node. With `nobody`, its port stays closed. */
  readonly peers: 'anyone' | 'certified' | 'nobody'
  /** Whether the HTTP API and the schema registry need a password or a token. */
  readonly requiresLogin: boolean
  /** Where TLS ends for HTTP. */
  readonly httpTls: 'none' | 'node' | 'proxy'
  /** Whether the node itself serves HTTPS. Behind a proxy, it does so for its scrapers. */
  readonly servesHttps: boolean
  /** Whether a monitoring address serves metrics to other machines, and not only probes. */
  readonly hasRemoteMetrics: boolean
  /** The broken rules, each with the line that fixes it. A process with any must not listen. */
  readonly violations: readonly string[]
}

interface Clients {
  /** Whether any client can authenticate. */
  readonly authenticate: boolean
  /** The listeners that serve a client without credentials. */
  readonly anonymous: readonly ListenerAddress[]
}

type Derived = Omit<NodeSecurity, 'violations'>

const MAP = 'listener.security.protocol.map'
const MONITORING = 'http.monitoring.address'
/** These steps keep an open listener, so they would open a cluster that has none. */
const OPEN_GUIDE = 'docs/operate/security.md#securing-a-running-cluster'
const UPGRADE_GUIDE = 'UPGRADING.md#security-settings'
const ALLOW_EVERYONE = 'allow.everyone.if.no.acl.found'

/** Security depends only on static settings, which all copies of a Settings object share. */
const known = new WeakMap<Settings['statics'], NodeSecurity>()

export function nodeSecurity(settings: Settings): NodeSecurity {
  const security = known.getOrInsertComputed(settings.statics, () => derive(settings))
  return security
}

function derive(settings: Settings): NodeSecurity {
  const clients = clientsOf(settings)
  const authorization = authorizationOf(settings, clients)
  const requiresLogin = clients.authenticate
  const httpTls = httpTlsOf(settings, requiresLogin)
  const servesHttps =
    httpTls === 'node' || (httpTls === 'proxy' && requiresLogin && hasKeystore(settings))
  const derived: Derived = {
    authorization,
    anonymousListeners: clients.anonymous,
    peers: peersOf(settings, clients, authorization),
    requiresLogin,
    httpTls,
    servesHttps,
    hasRemoteMetrics: !requiresLogin || servesHttps,
  }
  const violations = [
    ...listenerViolations(settings),
    ...anonymousViolations(settings, clients, derived),
    ...administratorViolations(settings, clients, authorization),
    ...peerViolations(settings, clients, derived),
    ...httpViolations(settings, derived),
  ]
  return { ...derived, violations }
}

const isRemote = ({ host }: Address): boolean => !isLoopbackHost(host)

const hasOnlyLocalClients = ({ clientListeners }: Settings): boolean =>
  clientListeners.length > 0 && !clientListeners.some(isRemote)

const hasAuthorizer = (settings: Settings): boolean =>
  settings.text('authorizer.class.name').trim() !== ''

const hasKeystore = (settings: Settings): boolean =>
  settings.isSet('ssl.keystore.location') || settings.isSet('ssl.keystore.key')

function hasCertifiedLinks(settings: Settings): boolean {
  const listener = settings.controllerListener
  return listener !== undefined && settings.securityOf(listener.name).isEncrypted
}

function clientsOf(settings: Settings): Clients {
  const listeners = settings.clientListeners.map((listener) => {
    return { ...listener, ...settings.securityOf(listener.name) }
  })
  // A dedicated controller serves requests that brokers forward. If their clients authenticate,
  // those brokers talk only to nodes with certificates.
  if (listeners.length === 0) return { authenticate: hasCertifiedLinks(settings), anonymous: [] }
  return {
    authenticate: listeners.some((one) => one.mechanisms.length > 0 || one.certificates !== 'none'),
    anonymous: listeners.filter(
      (one) => one.mechanisms.length === 0 && one.certificates !== 'required',
    ),
  }
}

/** In Kafka's semantics, everyone administers such a cluster until it has ACLs. */
const startsUnrestricted = (settings: Settings): boolean =>
  hasAuthorizer(settings) && settings.boolean(ALLOW_EVERYONE)

export function administratorsOf(settings: Settings): string[] {
  const named = superUsersIn(settings)
  if (named.length > 0 || startsUnrestricted(settings)) return named
  const users = firstUsersOf(settings)
  const scrapers = users.filter(({ isScraper }) => isScraper).map(({ name }) => name)
  return users.filter(({ name }) => !scrapers.includes(name)).map(({ name }) => `User:${name}`)
}

function authorizationOf(settings: Settings, clients: Clients): AuthorizerOptions | undefined {
  if (!clients.authenticate && !hasAuthorizer(settings)) return undefined
  const superUsers = new Set(administratorsOf(settings))
  // This holds without an anonymous listener too, because another node may have one and forward
  // its requests. No client can authenticate under this name.
  if (!hasAuthorizer(settings)) superUsers.add(ANONYMOUS)
  return { superUsers, allowsWithoutAcl: settings.boolean(ALLOW_EVERYONE) }
}

/** Whether a client of an anonymous listener may do everything. */
const isAnonymousFree = (authorization: AuthorizerOptions | undefined): boolean =>
  authorization?.superUsers.has(ANONYMOUS) ?? true

/** Whether a client without credentials can connect to the node, and may then do everything. */
export function admitsAnyone(settings: Settings): boolean {
  const clients = clientsOf(settings)
  return clients.anonymous.length > 0 && isAnonymousFree(authorizationOf(settings, clients))
}

/** A node has every permission, so peers must prove themselves wherever a client is restricted. */
const needsCertifiedPeers = (clients: Clients, authorization: Derived['authorization']): boolean =>
  clients.authenticate || !isAnonymousFree(authorization)

function peersOf(
  settings: Settings,
  clients: Clients,
  authorization: Derived['authorization'],
): Derived['peers'] {
  if (settings.controllerListener === undefined) return 'nobody'
  if (hasCertifiedLinks(settings)) {
    return settings.boolean('ssl.links.optional') ? 'anyone' : 'certified'
  }
  const isAlone = settings.isBroker && settings.voters.every(({ id }) => id === settings.nodeId)
  return isAlone && needsCertifiedPeers(clients, authorization) ? 'nobody' : 'anyone'
}

function httpTlsOf(settings: Settings, requiresLogin: boolean): Derived['httpTls'] {
  const given = settings.text('http.tls')
  if (given !== 'auto') return given as Derived['httpTls']
  return requiresLogin && hasKeystore(settings) ? 'node' : 'none'
}

/** Returns the listeners on whose hosts a node is monitored if no HTTP address is configured. */
export function monitoredListeners(settings: Settings): ListenerAddress[] {
  if (settings.text(MONITORING) !== 'auto' || settings.isSet('http.address')) return []
  const clients = settings.clientListeners
  return clients.length > 0 ? clients : [settings.controllerListener ?? []].flat()
}

/** Returns the configured HTTP addresses that other machines can reach, by setting. */
function remoteHttpAddresses(settings: Settings): [string, Address][] {
  const names = ['http.address', 'schema.registry.address']
  if (settings.httpAddress !== undefined && settings.text(MONITORING) !== 'auto') {
    names.push(MONITORING)
  }
  return names.flatMap((name): [string, Address][] => {
    const address = settings.address(name)
    return address !== undefined && isRemote(address) ? [[name, address]] : []
  })
}

function listenerViolations(settings: Settings): string[] {
  if (settings.isSet('listeners')) return []
  const remote = settings.advertisedListeners.find((one) => one.host !== '' && isRemote(one))
  if (remote === undefined) return []
  return [
    `advertised.listeners sends clients to ${hostPort(remote)}, but without listeners a node ` +
      'accepts only local clients. To accept everyone who can reach it, add ' +
      'listeners=PLAINTEXT://:9092',
  ]
}

/** Beside clients that authenticate, the settings must say what the others may do. */
function anonymousViolations(settings: Settings, clients: Clients, { peers }: Derived): string[] {
  if (!clients.authenticate || hasAuthorizer(settings)) return []
  const restrict = `apply ACLs to such clients with authorizer.class.name=${AUTHORIZER}`
  const unrestricted = new Set([...administratorsOf(settings), ANONYMOUS])
  const superUsers = `super.users=${[...unrestricted].join(';')}`
  // While `ssl.links.optional` lets anyone join as a node, no listener gives more than that.
  const isDeclared = superUsersIn(settings).includes(ANONYMOUS) || peers === 'anyone'
  return clients.anonymous.flatMap(({ name }) => {
    // Such a listener looks secured, but a client would gain by withholding its certificate.
    if (settings.securityOf(name).certificates === 'requested') {
      const own = overrideName(name, 'ssl.client.auth')
      const setting = settings.statics.has(own) ? own : 'ssl.client.auth'
      return (
        `With ${setting}=requested, a client of listener ${name} that has no certificate would ` +
        `have every permission. Set ${setting}=required, or ${restrict}. To leave them ` +
        `unrestricted, also set ${superUsers}`
      )
    }
    if (isDeclared) return []
    return (
      `Listener ${name} serves clients without credentials, which would have every permission. ` +
      `Remove it, or ${restrict}. To leave them unrestricted, set ${superUsers} instead`
    )
  })
}

function administratorViolations(
  settings: Settings,
  clients: Clients,
  authorization: Derived['authorization'],
): string[] {
  if (authorization === undefined) {
    return ['super.users', ALLOW_EVERYONE]
      .filter((name) => settings.isSet(name))
      .map(
        (name) =>
          `${name} has no effect, because no client authenticates. Remove it, or add ` +
          `authorizer.class.name=${AUTHORIZER}`,
      )
  }
  if (!clients.authenticate || startsUnrestricted(settings)) return []
  const canBeAnonymous = clients.anonymous.length > 0 || settings.clientListeners.length === 0
  if (administratorsOf(settings).some((one) => one !== ANONYMOUS || canBeAnonymous)) return []
  const cause =
    settings.clientListeners.length === 0
      ? 'A controller whose listener uses SSL enforces ACLs'
      : 'Clients authenticate and have only the permissions that ACLs grant them'
  return [
    `${cause}, but nobody is an administrator. Add super.users=User:NAME, and list there, ` +
      'separated by semicolons, every user that must keep working until it has ACLs',
  ]
}

/** Returns the setting that makes nodes authenticate each other. */
function certifiedLinksLine(settings: Settings): string {
  const name = settings.controllerListener?.name ?? 'CONTROLLER'
  const pairs = settings.clientListeners.map((listener) => {
    const { isEncrypted, mechanisms } = settings.securityOf(listener.name)
    const protocol = `${mechanisms.length > 0 ? 'SASL_' : ''}${isEncrypted ? 'SSL' : 'PLAINTEXT'}`
    return `${listener.name}:${protocol}`
  })
  return `${MAP}=${[...pairs, `${name}:SSL`].join(',')}`
}

/** Throws UserError if a node that admits no peer would cut off other nodes of its cluster. */
export function expectNoLostPeers(settings: Settings, nodeIds: Iterable<number>): void {
  if (settings.controllerListener === undefined || nodeSecurity(settings).peers !== 'nobody') return
  const others = [...nodeIds].filter((id) => id !== settings.nodeId)
  if (others.length === 0) return
  throw new UserError(
    `The cluster has other nodes (${others.join(', ')}), which this node admits only with ` +
      `certificates, because its clients are restricted. Add ${certifiedLinksLine(settings)}. ` +
      `For a running cluster, follow ${UPGRADE_GUIDE} first`,
  )
}

/** Throws UserError if this node would open a cluster that has users or ACLs. */
export function expectEnforced(
  settings: Settings,
  { hasUsers, hasAcls }: { readonly hasUsers: boolean; readonly hasAcls: boolean },
): void {
  const { clientListeners, origin } = settings
  if (nodeSecurity(settings).authorization !== undefined || clientListeners.length === 0) return
  // A developer switches `--secure` on and off for the same data.
  const isTrial = origin.profile === 'dev' || origin.profile === 'test'
  if (isTrial ? !hasAcls || !clientListeners.some(isRemote) : !hasUsers && !hasAcls) return
  throw new UserError(
    `The cluster has ${hasAcls ? 'ACLs' : 'users'}, but no listener of this node authenticates, ` +
      "so everyone would have every permission. Start it with the secured cluster's settings. " +
      `To keep it open instead, add authorizer.class.name=${AUTHORIZER} and ` +
      `super.users=${ANONYMOUS}`,
  )
}

function peerViolations(settings: Settings, clients: Clients, derived: Derived): string[] {
  const { authorization, peers } = derived
  if (peers !== 'anyone') return []
  const listener = settings.controllerListener!
  if (!needsCertifiedPeers(clients, authorization)) {
    if (!isRemote(listener) || !hasOnlyLocalClients(settings)) return []
    return [
      `Anyone who reaches listener ${listener.name} could join as a node, although no client ` +
        `listener serves other machines. Add ${certifiedLinksLine(settings)} and a certificate ` +
        '(odradek certs node), or open a client listener to them too',
    ]
  }
  // A dedicated controller cannot tell whether the brokers still have an open listener.
  const isOpenAnyway =
    settings.clientListeners.length === 0 ||
    (isAnonymousFree(authorization) &&
      clients.anonymous.some((one) => isRemote(one) || !isRemote(listener)))
  if (!hasCertifiedLinks(settings)) {
    const isOpen = isOpenAnyway && clients.anonymous.length > 0
    const guide = isOpen ? OPEN_GUIDE : UPGRADE_GUIDE
    return [
      `Anyone who reaches listener ${listener.name} could join as a node and bypass ` +
        'authentication and ACLs. Give each node a certificate (odradek certs node), and add ' +
        `${certifiedLinksLine(settings)}. For a running cluster, follow ${guide} first`,
    ]
  }
  if (isOpenAnyway) return []
  return [
    'ssl.links.optional lets anyone join as a node, so it is allowed only while a client ' +
      'listener gives everyone every permission too. If every node already runs with a ' +
      `certificate, set ssl.links.optional=false. Otherwise, follow ${UPGRADE_GUIDE} first`,
  ]
}

function httpViolations(settings: Settings, { requiresLogin, httpTls }: Derived): string[] {
  return remoteHttpAddresses(settings).flatMap(([name, address]) => {
    const where = `${name}=${hostPort(address)}`
    const local = `${name}=127.0.0.1:${address.port}`
    if (!requiresLogin && hasOnlyLocalClients(settings)) {
      return `${where} would serve other machines, which no client listener does. Set ${local}`
    }
    // Without TLS, a monitoring address serves only probes to other machines.
    if (!requiresLogin || httpTls !== 'none' || name === MONITORING) return []
    return (
      `${where} would receive passwords from other machines without TLS. Add http.tls=node and ` +
      `ssl.keystore.location, or http.tls=proxy if a proxy provides TLS, or set ${local}`
    )
  })
}
