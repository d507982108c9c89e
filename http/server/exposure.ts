/**
 * Decides which features a node offers over HTTP. By default, it offers records and changes only to
 * its own machine, or to users who have logged in under TLS.
 */

import { isLoopbackHost } from '../../base/address.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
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

/** Whether a drain needs the node's token or a user's credentials, even from its own machine. */
export const protectsDrain = (settings: Settings): boolean =>
  nodeSecurity(settings).authorization !== undefined ||
  settings.text('http.changes').toLowerCase() === 'false' ||
  settings.text('http.tls') === 'proxy'

function obstacleOf(settings: Settings, arrival: Arrival): string | undefined {
  const { requiresLogin } = nodeSecurity(settings)
  const isBoundLocally = isLoopbackHost(settings.httpAddress?.host ?? 'localhost')
  const sign = settings.text('http.tls') === 'proxy' ? 'http.tls=proxy' : arrival.proxySign
  if (isBoundLocally && sign === undefined) return undefined
  const missing = [
    ...(requiresLogin ? [] : ['a client listener that authenticates']),
    ...(isUnderTls(settings, arrival) ? [] : ['TLS (http.tls=node or http.tls=proxy)']),
  ]
  if (missing.length === 0) return undefined
  const cause = isBoundLocally
    ? `the request came through a proxy (${sign})`
    : 'http.address is reachable from other machines'
  return `${cause}. That requires ${missing.join(' and ')}`
}
