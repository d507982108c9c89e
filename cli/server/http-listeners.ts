/** Opens a node's HTTP addresses: `http.address`, and those that serve only monitoring. */

import { lookup } from 'node:dns/promises'
import { isIPv4 } from 'node:net'
import {
  type Address,
  hostPort,
  isLoopback,
  isLoopbackHost,
  WILDCARDS,
} from '../../base/address.ts'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { TlsListeners } from '../../base/real/tls.ts'
import { checkSchemaSources } from '../../http/decoder/schema-sources.ts'
import { RegistrySite } from '../../http/registry/site.ts'
import { acceptedHosts, type Scope } from '../../http/server/exposure.ts'
import { HttpServer } from '../../http/server/server.ts'
import { monitoredListeners, nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'

const MONITORING = 'http.monitoring.address'
const REGISTRY = 'schema.registry.address'

const isProxied = (settings: Settings): boolean => nodeSecurity(settings).httpTls === 'proxy'

/** Returns undefined if HTTP is disabled. Throws UserError. */
export async function listenForHttp(
  settings: Settings,
  logger: Logger,
  tls: TlsListeners | undefined,
): Promise<HttpServer | undefined> {
  const main = settings.httpAddress
  if (main === undefined) return undefined
  checkSchemaSources(settings)
  const admin = new HttpServer(logger, acceptedHosts(settings))
  if (tls !== undefined) admin.useTls(tls, isProxied(settings))
  try {
    await listenOnAll(admin, main, settings, logger)
  } catch (error) {
    await admin.close()
    throw error
  }
  return admin
}

/** Returns undefined if the registry has no address. Throws UserError. */
export async function listenForRegistry(
  settings: Settings,
  logger: Logger,
  tls: TlsListeners | undefined,
): Promise<{ readonly server: HttpServer; readonly site: RegistrySite } | undefined> {
  const address = settings.address(REGISTRY)
  if (address === undefined) return undefined
  const isLocal = isLoopbackHost(address.host)
  const site = new RegistrySite(logger)
  // Other machines use names that the node cannot know, such as that of a Kubernetes service.
  const server = new HttpServer(logger, isLocal ? acceptedHosts(settings) : 'any', undefined, site)
  if (tls !== undefined) server.useTls(tls, isProxied(settings))
  await server.listen(address.host, address.port, { setting: REGISTRY, scopeAt: () => 'all' })
  return { server, site }
}

async function listenOnAll(
  admin: HttpServer,
  main: Address,
  settings: Settings,
  logger: Logger,
): Promise<void> {
  const scope = nodeSecurity(settings).hasRemoteMetrics ? 'metrics' : 'probes'
  const addresses = await monitoringAddresses(settings)
  // A wildcard cannot share its port with another socket, so its socket serves both addresses.
  const shared = addresses.find(({ host, port }) => WILDCARDS.includes(host) && port === main.port)
  const mainIp = await resolved(main.host)
  const isMain = (ip: string) =>
    mainIp === '0.0.0.0' ? isIPv4(ip) : ip === mainIp || WILDCARDS.includes(mainIp)
  const listenForMonitoring = async (address: Address): Promise<boolean> => {
    try {
      await admin.listen(address.host, address.port, {
        setting: MONITORING,
        scopeAt(localIp): Scope {
          if (address === shared && isMain(localIp)) return 'all'
          return isLoopback(localIp) ? 'metrics' : scope
        },
      })
    } catch (error) {
      // An address that nobody asked for must not keep the node from starting.
      if (settings.text(MONITORING) !== 'auto') throw error
      logger.warn('Other machines cannot scrape or probe this node', {
        event: 'http.monitoring_unavailable',
        error: messageOf(error),
      })
      return false
    }
    logger.info('Listening for monitoring', {
      event: 'http.monitoring_listening',
      address: hostPort(address),
      serves: scope === 'metrics' ? 'probes and metrics' : 'probes',
    })
    return true
  }
  const isMainServed = shared !== undefined && (await listenForMonitoring(shared))
  if (!isMainServed) await admin.listen(main.host, main.port)
  if (shared !== undefined) return
  for (const address of addresses) await listenForMonitoring(address)
}

/** By default, a node can be monitored from wherever its clients can reach it. */
export async function monitoringAddresses(settings: Settings): Promise<Address[]> {
  if (settings.text(MONITORING) !== 'auto') {
    const address = settings.address(MONITORING)
    return address === undefined ? [] : [address]
  }
  const port = settings.httpAddress?.port
  if (port === undefined) return []
  const listeners = monitoredListeners(settings)
  const hosts = new Set(await Promise.all(listeners.map(({ host }) => resolved(host))))
  const wildcard = WILDCARDS.find((host) => hosts.has(host))
  if (wildcard !== undefined) return [{ host: wildcard, port }]
  return [...hosts].filter((host) => !isLoopback(host)).map((host) => ({ host, port }))
}

/** A name that cannot be resolved is returned as it is, and fails when a socket is bound to it. */
async function resolved(host: string): Promise<string> {
  if (WILDCARDS.includes(host)) return host
  return lookup(host).then(
    ({ address }) => address,
    () => host,
  )
}
