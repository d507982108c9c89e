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
    throw new UserError(`${map}: nodes talk in PLAINTEXT or by SSL: write ${listener.name}:SSL`)
  }
  const texts = { ...ownTexts(deps), authorities: authorities(deps) }
  const certificates = readCertificates(texts, settings.nodeId, deps.nowMs)
  const { clusterId } = certificates.identity
  // A cluster that generated its own ID would reject its own certificates.
  if (settings.optionalText('cluster.id') !== clusterId) {
    throw new UserError(
      `the certificate of this node is of cluster ${clusterId}: write cluster.id=${clusterId}`,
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
  const asksSome = all.some(({ certificates }) => certificates !== 'none')
  return {
    ...readServerCertificate(ownTexts(deps), deps.nowMs),
    authorities: asksSome ? authorities(deps) : undefined,
  }
}

function ownTexts(deps: SslDeps): Omit<CertificateTexts, 'authorities'> {
  const { settings } = deps
  const own = storeIn(deps, 'ssl.keystore')
  if (own?.chain === '') {
    throw new UserError('ssl.keystore.location: there is no private key in this store')
  }
  return {
    chain: own?.chain ?? given(deps, 'ssl.keystore.certificate.chain', 'ssl.keystore.location'),
    key: own?.key ?? given(deps, 'ssl.keystore.key', 'ssl.keystore.location'),
    passphrase: settings.optionalText('ssl.key.password') ?? undefined,
  }
}

function authorities(deps: SslDeps): string {
  const store = storeIn(deps, 'ssl.truststore')
  if (store?.authorities === '') {
    throw new UserError('ssl.truststore.location: there is no authority in this store')
  }
  return store?.authorities ?? given(deps, 'ssl.truststore.certificates', 'ssl.truststore.location')
}

/** Returns PEM text that is given directly in a setting. */
function given({ settings }: SslDeps, setting: string, alternative: string): string {
  const text = settings.optionalText(setting)
  if (text !== null) return text
  throw new UserError(`a listener speaks TLS, so ${alternative} (or ${setting}) has to be set`)
}

/** Returns undefined if no location is configured. */
function storeIn(
  { settings, read }: SslDeps,
  which: 'ssl.keystore' | 'ssl.truststore',
): KeyStore | undefined {
  const type = settings.text(`${which}.type`)
  if (!TYPES.includes(type.toUpperCase())) {
    throw new UserError(`${which}.type is ${type}, and it can be ${TYPES.join(', ')}`)
  }
  const path = settings.optionalText(`${which}.location`)
  if (path === null) return undefined
  const store = settings.optionalText(PASSWORDS[which]) ?? undefined
  const key = settings.optionalText('ssl.key.password') ?? undefined
  try {
    return readKeyStore(read(path), { store, key })
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UserError(`${which}.location: ${path} can't be read: ${reason}`, 2, { cause: error })
  }
}
