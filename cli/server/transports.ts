/** Creates a node's client and inter-node transports, with TLS where it is configured. */
import { readFileSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork } from '../../base/real/network.ts'
import { TlsListeners } from '../../base/real/tls.ts'
import type { Settings } from '../../config/settings.ts'
import {
  type ClientCertificates,
  clientCertificate,
  nodeCertificates,
} from '../../node/peers/ssl.ts'
import type { NodeCertificates } from '../../proto/certificates.ts'
import { GrpcRpc } from '../../proto/rpc.ts'
import { CertificateReloader } from './certificate-reload.ts'

export interface Transports {
  readonly rpc: GrpcRpc
  /** Undefined if no client listener uses TLS. */
  readonly network: RealNetwork | undefined
  /** Returns when this node's certificate expires, or undefined if it has none. */
  certificateEndsMs(): number | undefined
}

interface AllCertificates {
  readonly clients: ClientCertificates | undefined
  readonly nodes: NodeCertificates | undefined
  readonly expiresAtMs: number
}

const LOOPBACK: readonly string[] = ['127.0.0.1', 'localhost', '::1']

/** Throws UserError for problems that the operator must fix. */
export function transportsOf(settings: Settings, logger: Logger): Transports {
  const reloader = new CertificateReloader<AllCertificates>({
    logger,
    read: (path) => readFileSync(path),
    nowMs: () => realClock.nowMs(),
    load: (read) => certificatesOf(settings, read),
    use: ({ clients, nodes }) => {
      if (clients !== undefined) tls?.renew(clients)
      if (nodes !== undefined) rpc.renew(nodes)
    },
  })
  const { clients, nodes } = reloader.current
  const tls = clients && listenersWith(clients, settings, logger)
  const takesPlain = settings.boolean('ssl.links.optional')
  const rpc = new GrpcRpc({
    clock: realClock,
    logger,
    takesPlain,
    ...(nodes && { certificates: nodes }),
  })
  const hasCertificate = clients !== undefined || nodes !== undefined
  if (hasCertificate) reloader.start()
  if (nodes === undefined || takesPlain) checkPlainLinks(settings, logger)
  return {
    rpc,
    network: tls && new RealNetwork({ tls }),
    certificateEndsMs: () => (hasCertificate ? reloader.current.expiresAtMs : undefined),
  }
}

/** Loads the certificates. `expiresAtMs` is infinite if none are configured. Throws UserError. */
export function certificatesOf(
  settings: Settings,
  read: (path: string) => Buffer,
): AllCertificates {
  const deps = { settings, read, nowMs: realClock.nowMs() }
  const clients = clientCertificate(deps)
  const nodes = nodeCertificates(deps)
  const ends = [clients, nodes].flatMap((one) => one?.expiresAtMs ?? [])
  return { clients, nodes, expiresAtMs: Math.min(...ends) }
}

function listenersWith(
  certificate: ClientCertificates,
  settings: Settings,
  logger: Logger,
): TlsListeners {
  const versions = settings.list('ssl.enabled.protocols')
  return new TlsListeners({
    certificate,
    oldest: versions.includes('TLSv1.2') ? 'TLSv1.2' : 'TLSv1.3',
    newest: versions.includes('TLSv1.3') ? 'TLSv1.3' : 'TLSv1.2',
    onRefused: (remote, reason) => {
      logger.warn('TLS handshake with a client failed', {
        event: 'tls.handshake_failed',
        remote,
        reason,
      })
    },
  })
}

/** A peer posing as a node has full access, so authorization requires TLS between nodes. */
function checkPlainLinks(settings: Settings, logger: Logger): void {
  const host = settings.controllerListener?.host ?? 'localhost'
  if (LOOPBACK.includes(host)) return
  const hasAuthorizer = settings.text('authorizer.class.name').trim() !== ''
  if (hasAuthorizer && !settings.boolean('ssl.links.optional')) {
    throw new UserError(
      'authorization requires TLS between nodes; map the controller listener to SSL in ' +
        'listener.security.protocol.map, and set ssl.links.optional=true until all nodes have ' +
        'certificates',
    )
  }
  logger.warn('Plaintext is allowed between nodes, so any peer can impersonate a node', {
    event: 'tls.plaintext_between_nodes',
    host,
  })
}
