/**
 * Loads TLS certificates using Kafka's settings. `listener.security.protocol.map` selects SSL for a
 * listener, and `ssl.keystore.*` and `ssl.truststore.*` name files or contain PEM.
 */
import { UserError } from '../../base/errors.ts'
import { parseProtocolMap } from '../../config/listeners.ts'
import type { Settings } from '../../config/settings.ts'
import {
  type CertificateTexts,
  type NodeCertificates,
  readCertificates,
  readServerCertificate,
  type ServerCertificate,
} from '../../proto/certificates.ts'
import { type KeyStore, readKeyStore } from '../../security/key-store.ts'

export interface SslDeps {
  readonly settings: Pick<Settings, 'optionalText' | 'text' | 'controllerListener' | 'nodeId'>
  /** Reads a file. */
  read(path: string): Buffer
  readonly nowMs: number
}

/** Returns undefined if nodes use PLAINTEXT. Throws UserError for invalid settings. */
export function nodeCertificates(deps: SslDeps): NodeCertificates | undefined {
  const { settings } = deps
  const listener = settings.controllerListener
  if (listener === undefined) return undefined
  const map = 'listener.security.protocol.map'
  const protocol = parseProtocolMap(map, settings.text(map)).get(listener.name) ?? 'PLAINTEXT'
  if (protocol === 'PLAINTEXT') return undefined
  if (protocol !== 'SSL') {
    throw new UserError(
      `${map}: the controller listener must use PLAINTEXT or SSL; set ${listener.name}:SSL`,
    )
  }
  const texts = { ...ownTexts(deps), authorities: authorities(deps) }
  const certificates = readCertificates(texts, settings.nodeId, deps.nowMs)
  const { clusterId } = certificates.identity
  // A cluster that generated its own ID would reject its own certificates.
  if (settings.optionalText('cluster.id') !== clusterId) {
    throw new UserError(
      `this node's certificate is for cluster ${clusterId}: set cluster.id=${clusterId}`,
    )
  }
  return certificates
}

const PASSWORDS = {
  'ssl.keystore': 'ssl.keystore.password',
  'ssl.truststore': 'ssl.truststore.password',
} as const
const TYPES: readonly string[] = ['JKS', 'PKCS12', 'PEM']

/** The certificate presented to clients, and the CAs trusted for client certificates. */
export interface ClientCertificates extends ServerCertificate {
  /** CA certificates in PEM; undefined if client certificates are not requested. */
  readonly authorities: string | undefined
}

/**
 * Returns the certificates for client listeners, or undefined if none of them uses TLS. Throws
 * UserError for invalid settings.
 */
export function clientCertificate(
  deps: SslDeps & { readonly settings: Pick<Settings, 'clientListeners' | 'securityOf'> },
): ClientCertificates | undefined {
  const { settings } = deps
  const all = settings.clientListeners.map(({ name }) => settings.securityOf(name))
  if (!all.some(({ isEncrypted }) => isEncrypted)) return undefined
  const requestsClientCertificates = all.some(({ certificates }) => certificates !== 'none')
  const own = ownTexts(deps)
  const trust = { authorities: requestsClientCertificates ? authorities(deps) : undefined }
  return { ...readServerCertificate({ ...own, ...trust }, deps.nowMs), ...trust }
}

function ownTexts(deps: SslDeps): Omit<CertificateTexts, 'authorities'> {
  const { settings } = deps
  const own = storeIn(deps, 'ssl.keystore')
  if (own?.chain === '') {
    throw new UserError('ssl.keystore.location: the keystore contains no private key')
  }
  return {
    chain: own?.chain ?? inlinePem(deps, 'ssl.keystore.certificate.chain', 'ssl.keystore.location'),
    key: own?.key ?? inlinePem(deps, 'ssl.keystore.key', 'ssl.keystore.location'),
    passphrase: settings.optionalText('ssl.key.password') ?? undefined,
  }
}

function authorities(deps: SslDeps): string {
  const store = storeIn(deps, 'ssl.truststore')
  if (store?.authorities === '') {
    throw new UserError('ssl.truststore.location: the truststore contains no CA certificate')
  }
  return (
    store?.authorities ?? inlinePem(deps, 'ssl.truststore.certificates', 'ssl.truststore.location')
  )
}

/** Returns PEM text that is given directly in a setting. */
function inlinePem({ settings }: SslDeps, setting: string, alternative: string): string {
  const text = settings.optionalText(setting)
  if (text !== null) return text
  throw new UserError(`${alternative} (or ${setting}) must be set because a listener uses TLS`)
}

/** Returns undefined if no location is configured. */
function storeIn(
  { settings, read }: SslDeps,
  which: 'ssl.keystore' | 'ssl.truststore',
): KeyStore | undefined {
  const type = settings.text(`${which}.type`)
  if (!TYPES.includes(type.toUpperCase())) {
    throw new UserError(`${which}.type is ${type}, but must be one of ${TYPES.join(', ')}`)
  }
  const path = settings.optionalText(`${which}.location`)
  if (path === null) return undefined
  const store = settings.optionalText(PASSWORDS[which]) ?? undefined
  const key = settings.optionalText('ssl.key.password') ?? undefined
  try {
    return readKeyStore(read(path), { store, key })
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UserError(`${which}.location: cannot read ${path}: ${reason}`, 2, { cause: error })
  }
}
