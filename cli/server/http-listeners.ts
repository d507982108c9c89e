/** Opens a node's HTTP addresses: `http.address`, and those that serve only monitoring. */
import { lookup } from 'node:dns/promises'
import { type Address, hostPort } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { TlsListeners } from '../../base/real/tls.ts'
import { checkSchemaSources } from '../../http/decoder/schema-sources.ts'
import { RegistrySite } from '../../http/registry/site.ts'
import {
  acceptedHosts,
  anonymousFeatures,
  isLoopback,
  isLoopbackHost,
  isProtected,
  isSecured,
  monitoringScope,
} from '../../http/server/exposure.ts'
import { HttpServer } from '../../http/server/server.ts'
import type { Settings } from '../../kafka/config/settings.ts'

const MONITORING = 'http.monitoring.address'
const REGISTRY = 'schema.registry.address'
const WILDCARDS = ['', '::', '0.0.0.0']

/** Returns undefined if HTTP is disabled. Throws UserError. */
export async function listenForHttp(
  settings: Settings,
  logger: Logger,
  tls: TlsListeners | undefined,
): Promise<HttpServer | undefined> {
  const main = settings.httpAddress
  if (main === undefined) return undefined
  checkSchemaSources(settings)
  checkExposure(settings, main, logger)
  const admin = new HttpServer(logger, acceptedHosts(settings))
  if (tls !== undefined) admin.useTls(tls)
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
  const hasLogin = settings.boolean('http.login')
  if (isSecured(settings) && !hasLogin) {
    throw new UserError(`${REGISTRY} needs http.login=true, because Kafka clients are secured`)
  }
  const isPlain = settings.text('http.tls') === 'none' && !settings.boolean('http.insecure')
  if (hasLogin && !isLocal && isPlain) {
    throw new UserError(
      `${REGISTRY} ${hostPort(address)} would receive passwords in the clear; set http.tls, ` +
        'or set http.insecure=true on a trusted network',
    )
  }
  const site = new RegistrySite(logger)
  // Other machines use names that the node cannot know, such as that of a Kubernetes service.
  const server = new HttpServer(logger, isLocal ? acceptedHosts(settings) : 'any', undefined, site)
  if (tls !== undefined) server.useTls(tls)
  await server.listen(address.host, address.port, { setting: REGISTRY, scopeAt: () => 'all' })
  return { server, site }
}

async function listenOnAll(
  admin: HttpServer,
  main: Address,
  settings: Settings,
  logger: Logger,
): Promise<void> {
  const scope = monitoringScope(settings)
  const addresses = await monitoringAddresses(settings)
  // A wildcard cannot share its port with another socket, so its socket serves both addresses.
  const shared = addresses.find(({ host, port }) => WILDCARDS.includes(host) && port === main.port)
  const mainIp = await resolved(main.host)
  const listenForMonitoring = async (address: Address): Promise<boolean> => {
    try {
      await admin.listen(address.host, address.port, {
        setting: MONITORING,
        scopeAt: (localIp) => (address === shared && localIp === mainIp ? 'all' : scope),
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

/** By default, a node can be monitored from wherever its listeners can be reached. */
export async function monitoringAddresses(settings: Settings): Promise<Address[]> {
  if (settings.text(MONITORING) !== 'auto') {
    const address = settings.address(MONITORING)
    return address === undefined ? [] : [address]
  }
  const port = settings.httpAddress?.port
  if (port === undefined || settings.isSet('http.address')) return []
  const listeners = [...settings.clientListeners, settings.controllerListener ?? []].flat()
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

/** Throws UserError if the console and the API would be exposed without `http.insecure`. */
function checkExposure(settings: Settings, address: Address, logger: Logger): void {
  const { host, port } = address
  const hasLogin = settings.boolean('http.login')
  if (!isProtected(settings) && !isLoopbackHost(host)) {
    if (!settings.boolean('http.insecure')) {
      throw new UserError(
        `http.address ${hostPort(address)} is reachable from other machines, but HTTP is not ` +
          `both encrypted and authenticated. To offer only metrics and probes there, set ` +
          `${MONITORING} instead. To offer the console too, set http.tls=node and ` +
          'http.login=true, or set http.insecure=true on a trusted network',
      )
    }
    if (hasLogin) {
      logger.warn('HTTP endpoints are not encrypted, so passwords can be intercepted', {
        event: 'http.unencrypted',
        host,
        port,
      })
    } else {
      logger.warn('HTTP endpoints are reachable from other machines without authentication', {
        event: 'http.unauthenticated',
        host,
        port,
      })
    }
  }
  if (isSecured(settings) && !hasLogin) {
    logger.warn('HTTP endpoints bypass authentication and ACLs; set http.login=true', {
      event: 'http.login_disabled',
      host,
      port,
    })
  }
}

/** A proxy on the node's machine can pass for a local user, so this access is for development. */
export function warnOfAnonymousAccess(settings: Settings, logger: Logger): void {
  const features = anonymousFeatures(settings)
  if (features.length === 0) return
  const lines = features.map((feature) => `http.${feature}=false`).join(' and ')
  logger.warn(
    'Anyone who reaches http.address, also through a local proxy, can use the console without ' +
      `logging in; set http.login=true, or ${lines}`,
    { event: 'http.anonymous_access', features },
  )
}
