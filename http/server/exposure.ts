/**
 * Decides what a node offers over HTTP. By default it offers records, changes and metrics only
 * where that gives nobody more access than a Kafka client would have, and no password travels in
 * the clear. `http.insecure` never enables records or changes, because containers set it just to
 * expose their metrics.
 */
import type { Settings } from '../../kafka/config/settings.ts'
import type { Capability } from '../api/session.ts'

/** How a request reached the node. */
export interface Arrival {
  readonly isEncrypted: boolean
  /** Why the request is taken to have come through a proxy. */
  readonly proxySign?: string | undefined
}

/** The endpoints that an address serves. Each scope includes those after it. */
export type Scope = 'all' | 'metrics' | 'probes'

export const ENABLED: Capability = { isEnabled: true, reason: null }
export const disabled = (reason: string): Capability => ({ isEnabled: false, reason })

export function isLoopback(address: string | undefined): boolean {
  if (address === undefined) return false
  return address === '::1' || /^(::ffff:)?127\.\d+\.\d+\.\d+$/.test(address)
}

/** An IPv6 address may be in brackets, as in a URL. */
export const isLoopbackHost = (host: string): boolean =>
  host === 'localhost' || host === '[::1]' || isLoopback(host)

/** Returns the names in `http.hosts`, in lower case. */
export function hostNames(settings: Settings): string[] {
  const names = settings.text('http.hosts').split(',')
  return names.map((name) => name.trim().toLowerCase()).filter((name) => name !== '')
}

/** Returns the names under which the console and the API are served. */
export function acceptedHosts(settings: Settings): string[] {
  const listeners = [...settings.clientListeners, ...settings.advertisedListeners]
  return [
    ...hostNames(settings),
    ...listeners.map(({ host }) => host).filter((host) => host !== ''),
  ]
}

/** Whether this node authenticates or authorizes any client. */
export function isSecured(settings: Settings): boolean {
  const authenticates = settings.clientListeners.some(({ name }) => {
    const { mechanisms, certificates } = settings.securityOf(name)
    return mechanisms.length > 0 || certificates !== 'none'
  })
  const authorizes = settings.text('authorizer.class.name').trim() !== ''
  return authenticates || authorizes || settings.boolean('http.login')
}

/** Whether the node itself both encrypts and authenticates HTTP. */
export const isProtected = (settings: Settings): boolean =>
  settings.text('http.tls') === 'node' && settings.boolean('http.login')

/** Metrics contain the names of topics and groups, so a secured node protects them too. */
export function monitoringScope(settings: Settings): Scope {
  if (isProtected(settings) || settings.boolean('http.insecure')) return 'metrics'
  // A dedicated controller has no client listener that would show whether the cluster is secured.
  const only = settings.clientListeners.length === 0 ? settings.controllerListener : undefined
  const isSecuredController = only !== undefined && settings.securityOf(only.name).isEncrypted
  return isSecured(settings) || isSecuredController ? 'probes' : 'metrics'
}

export const isUnderTls = (settings: Settings, arrival: Arrival): boolean =>
  arrival.isEncrypted || settings.text('http.tls') === 'proxy'

export function capabilityOf(
  feature: 'records' | 'changes',
  settings: Settings,
  arrival: Arrival,
): Capability {
  const name = feature === 'records' ? 'http.records' : 'http.changes'
  const subject = feature === 'records' ? 'Records are hidden' : 'Changes are disabled'
  const choice = settings.text(name).toLowerCase()
  if (choice !== 'auto')
    return choice === 'true' ? ENABLED : disabled(`${subject} by ${name}=false.`)
  const obstacle = obstacleOf(settings, arrival)
  return obstacle === undefined ? ENABLED : disabled(`${subject} because ${obstacle}.`)
}

/** Returns the features that whoever reaches `http.address` can use without logging in. */
export function anonymousFeatures(settings: Settings): string[] {
  const isOpen = (feature: 'records' | 'changes') =>
    capabilityOf(feature, settings, { isEncrypted: false }).isEnabled
  return settings.boolean('http.login') ? [] : (['records', 'changes'] as const).filter(isOpen)
}

/** Whether a drain needs the node's token or a user's credentials, even from its own machine. */
export const protectsDrain = (settings: Settings): boolean =>
  isSecured(settings) ||
  settings.text('http.changes').toLowerCase() === 'false' ||
  settings.text('http.tls') === 'proxy'

function obstacleOf(settings: Settings, arrival: Arrival): string | undefined {
  const requiresLogin = settings.boolean('http.login')
  if (!requiresLogin && isSecured(settings)) {
    return 'Kafka clients need authentication or ACLs, but HTTP does not. Set http.login=true'
  }
  const isBoundLocally = isLoopbackHost(settings.httpAddress?.host ?? 'localhost')
  const sign = settings.text('http.tls') === 'proxy' ? 'http.tls=proxy' : arrival.proxySign
  if (isBoundLocally && sign === undefined) return undefined
  const missing = [
    ...(requiresLogin ? [] : ['http.login=true']),
    ...(isUnderTls(settings, arrival) ? [] : ['TLS (http.tls=node or http.tls=proxy)']),
  ]
  if (missing.length === 0) return undefined
  const cause = isBoundLocally
    ? `the request came through a proxy (${sign})`
    : 'http.address is reachable from other machines'
  return `${cause}. That requires ${missing.join(' and ')}`
}
