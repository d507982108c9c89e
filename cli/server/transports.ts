/** Creates a node's client and inter-node transports, with TLS where it is configured. */

import { readFileSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork } from '../../base/real/network.ts'
import type { Sockets } from '../../base/real/sockets.ts'
import { TlsListeners } from '../../base/real/tls.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import {
  type ClientCertificates,
  clientCertificate,
  httpCertificate,
  nodeCertificates,
  type SslDeps,
} from '../../node/peers/ssl.ts'
import type { Expiring, NodeCertificates } from '../../proto/certificates.ts'
import type { TlsVersions } from '../../proto/link-certificates.ts'
import { GrpcRpc } from '../../proto/rpc.ts'
import { CertificateReloader } from './certificate-reload.ts'

export interface Transports {
  readonly rpc: GrpcRpc
  readonly network: RealNetwork
  /** Undefined unless the node serves HTTPS. */
  readonly httpTls: TlsListeners | undefined
  /** Returns when the first of this node's certificates expires, or undefined if it has none. */
  certificateEndsMs(): number | undefined
  readonly tlsFailures: TlsFailures
}

interface TlsFailures {
  count: number
  remote: string
  reason: string
}

/** The name of the HTTP port in messages. */
const HTTP = 'http.address'

/**
 * Each listener reloads its certificates independently, so that an invalid file of one listener
 * does not hold up the renewal of another. Throws UserError for problems the operator must fix.
 */
export function transportsOf(settings: Settings, logger: Logger, sockets?: Sockets): Transports {
  const reloaders: Pick<CertificateReloader<Expiring>, 'current' | 'start'>[] = []
  const watch = <T extends Expiring>(
    listener: string,
    load: (deps: SslDeps) => T,
    use: (renewed: T) => void,
  ): CertificateReloader<T> => {
    const reloader = new CertificateReloader<T>({
      logger: logger.child({ listener }),
      read: (path) => readFileSync(path),
      nowMs: () => realClock.nowMs(),
      load: (read) => loadFor(listener, settings, read, load),
      use,
    })
    reloaders.push(reloader)
    return reloader
  }
  const tlsFailures = { count: 0, remote: '', reason: '' }
  const tls = new Map<string, TlsListeners>()
  for (const name of tlsClientListeners(settings)) {
    const renew = (renewed: ClientCertificates) => tls.get(name)!.renew(renewed)
    const certificate = watch(name, (deps) => clientCertificate(deps, name), renew)
    const own = settings.forListener(name)
    tls.set(name, listenersWith(certificate, own, logger.child({ listener: name }), tlsFailures))
  }
  const httpTls: TlsListeners | undefined = hasHttpTls(settings)
    ? listenersWith(
        watch(HTTP, httpCertificate, (renewed) => httpTls!.renew(renewed)),
        settings,
        logger.child({ listener: HTTP }),
      )
    : undefined
  const controller = tlsControllerListener(settings)
  const nodes: NodeCertificates | undefined =
    controller === undefined
      ? undefined
      : watch(
          controller,
          (deps) => nodeCertificates(deps)!,
          (renewed) => rpc.renew(renewed),
        ).current
  const takesPlain = settings.boolean('ssl.links.optional')
  const rpc = new GrpcRpc({
    clock: realClock,
    logger,
    takesPlain,
    sockets,
    ...(nodes && { certificates: nodes }),
    ...(controller !== undefined && { versions: versionsOf(settings.forListener(controller)) }),
  })
  if (nodes !== undefined && takesPlain) {
    logger.warn('Plaintext is allowed between nodes, so any peer can impersonate a node', {
      event: 'tls.plaintext_between_nodes',
    })
  }
  for (const reloader of reloaders) reloader.start()
  return {
    rpc,
    httpTls,
    tlsFailures,
    network: new RealNetwork({ tls, sockets }),
    certificateEndsMs: () =>
      reloaders.length === 0 ? undefined : firstExpiry(reloaders.map(({ current }) => current)),
  }
}

/** Loads all certificates. `expiresAtMs` is infinite if none are configured. Throws UserError. */
export function certificatesOf(
  settings: Settings,
  read: (path: string) => Buffer,
): { expiresAtMs: number } {
  const all: Expiring[] = tlsClientListeners(settings).map((name) =>
    loadFor(name, settings, read, (deps) => clientCertificate(deps, name)),
  )
  const controller = tlsControllerListener(settings)
  if (controller !== undefined) all.push(loadFor(controller, settings, read, nodeCertificates)!)
  if (hasHttpTls(settings)) all.push(loadFor(HTTP, settings, read, httpCertificate))
  return { expiresAtMs: firstExpiry(all) }
}

const hasHttpTls = (settings: Settings) =>
  (settings.httpAddress ?? settings.address('schema.registry.address')) !== undefined &&
  nodeSecurity(settings).servesHttps

const firstExpiry = (all: readonly Expiring[]) =>
  Math.min(...all.map((one) => one.expiryAt(realClock.nowMs())))

function tlsClientListeners(settings: Settings): string[] {
  const names = settings.clientListeners.map(({ name }) => name)
  return names.filter((name) => settings.securityOf(name).isEncrypted)
}

function tlsControllerListener(settings: Settings): string | undefined {
  const name = settings.controllerListener?.name
  return name !== undefined && settings.securityOf(name).isEncrypted ? name : undefined
}

/** Calls `load`, and adds the listener's name to the message of any UserError. */
function loadFor<T>(
  listener: string,
  settings: Settings,
  read: (path: string) => Buffer,
  load: (deps: SslDeps) => T,
): T {
  try {
    return load({ settings, read, nowMs: realClock.nowMs() })
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    throw new UserError(`listener ${listener}: ${error.message}`, error.exitCode, { cause: error })
  }
}

function versionsOf(settings: Settings): TlsVersions {
  const versions = settings.list('ssl.enabled.protocols')
  return {
    oldest: versions.includes('TLSv1.2') ? 'TLSv1.2' : 'TLSv1.3',
    newest: versions.includes('TLSv1.3') ? 'TLSv1.3' : 'TLSv1.2',
  }
}

function listenersWith(
  certificates: { readonly current: ClientCertificates },
  settings: Settings,
  logger: Logger,
  failures?: TlsFailures,
): TlsListeners {
  return new TlsListeners({
    certificate: certificates.current,
    ...versionsOf(settings),
    onRefused: (remote, reason, expired) => {
      if (expired !== undefined) certificates.current.noteClient(expired)
      if (failures !== undefined) {
        // The address is unknown if the client has already disconnected.
        if (++failures.count === 1 || remote !== 'unknown')
          Object.assign(failures, { remote, reason })
      }
      logger.warn('TLS handshake with a client failed', {
        event: 'tls.handshake_failed',
        remote,
        reason,
      })
    },
  })
}
