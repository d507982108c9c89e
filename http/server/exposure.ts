/**
 * Decides whether a node offers records and changes over HTTP. By default it does so only where
 * that gives nobody more access than a Kafka client would have, and no password travels in the
 * clear. `http.insecure` plays no part, because containers set it just to expose their metrics.
 */
import type { Settings } from '../../config/settings.ts'
import type { Capability } from '../api/session.ts'

/** How a request reached the node. */
export interface Arrival {
  readonly isEncrypted: boolean
  readonly isProxied: boolean
}

export const ENABLED: Capability = { isEnabled: true, reason: null }
export const disabled = (reason: string): Capability => ({ isEnabled: false, reason })

export function isLoopback(address: string | undefined): boolean {
  if (address === undefined) return false
  return address === '::1' || /^(::ffff:)?127\.\d+\.\d+\.\d+$/.test(address)
}

export const isLoopbackHost = (host: string): boolean => host === 'localhost' || isLoopback(host)

/** Returns the names in `http.hosts`, in lower case. */
export function hostNames(settings: Settings): string[] {
  const names = settings.text('http.hosts').split(',')
  return names.map((name) => name.trim().toLowerCase()).filter((name) => name !== '')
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

export const isUnderTls = (settings: Settings, arrival: Arrival): boolean =>
  arrival.isEncrypted || settings.text('http.tls') === 'proxy'

export function capabilityOf(
  feature: 'records' | 'changes',
  settings: Settings,
  arrival: Arrival,
): Capability {
  const name = feature === 'records' ? 'http.records' : 'http.changes'
  const subject = feature === 'records' ? 'Records are hidden' : 'Changes are disabled'
  const choice = settings.text(name)
  if (choice !== 'auto')
    return choice === 'true' ? ENABLED : disabled(`${subject} by ${name}=false.`)
  const obstacle = obstacleOf(settings, arrival)
  return obstacle === undefined ? ENABLED : disabled(`${subject} because ${obstacle}.`)
}

function obstacleOf(settings: Settings, arrival: Arrival): string | undefined {
  const requiresLogin = settings.boolean('http.login')
  if (!requiresLogin && isSecured(settings)) {
    return 'Kafka clients need authentication or ACLs, but HTTP does not. Set http.login=true'
  }
  const isBoundLocally = isLoopbackHost(settings.httpAddress?.host ?? 'localhost')
  if (isBoundLocally && !arrival.isProxied) return undefined
  const missing = [
    ...(requiresLogin ? [] : ['http.login=true']),
    ...(isUnderTls(settings, arrival) ? [] : ['TLS (http.tls=node or http.tls=proxy)']),
  ]
  if (missing.length === 0) return undefined
  const cause = isBoundLocally
    ? 'the request came through a proxy'
    : 'http.address is reachable from other machines'
  return `${cause}. That requires ${missing.join(' and ')}`
}
