/**
 * Loads TLS certificates using Kafka's settings. `listener.security.protocol.map` selects SSL for a
 * listener, and `ssl.keystore.*` and `ssl.truststore.*` name files or contain PEM. Each listener
 * can override them with the prefix `listener.name.NAME.`.
 */

import { messageOf, UserError } from '../../base/errors.ts'
import { hasValidCertificates, normalizePem } from '../../base/pem.ts'
import { whyUnusable } from '../../base/real/tls.ts'
import { type KeyStore, readKeyStore } from '../../base/security/key-store.ts'
import { decodeLoosely } from '../../base/text.ts'
import { parseProtocolMap } from '../../kafka/config/listeners.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import {
  type CertificateTexts,
  type NodeCertificates,
  readCertificates,
  readServerCertificate,
  type ServerCertificate,
} from '../../proto/certificates.ts'

export interface SslDeps {
  readonly settings: Settings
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
  const own = { ...deps, settings: settings.forListener(listener.name) }
  const texts = { ...ownTexts(own), authorities: authorities(own) }
  const certificates = usable(own, () => readCertificates(texts, settings.nodeId, deps.nowMs))
  const { clusterId } = certificates.identity
  // Require `cluster.id` to be set. Otherwise the cluster would generate a different ID and then
  // reject its own certificates.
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
const KEY_LOCATION = 'ssl.keystore.key.location'
const TYPES: readonly string[] = ['JKS', 'PKCS12', 'PEM']

/** The certificate presented to clients, and the CAs trusted for client certificates. */
export interface ClientCertificates extends ServerCertificate {
  /** CA certificates in PEM; undefined if client certificates are not requested. */
  readonly authorities: string | undefined
}

/** Returns the certificates of a client listener that uses TLS. Throws UserError. */
export function clientCertificate(deps: SslDeps, listener: string): ClientCertificates {
  const { settings } = deps
  const own = { ...deps, settings: settings.forListener(listener) }
  const requestsCertificates = settings.securityOf(listener).certificates !== 'none'
  const texts = ownTexts(own)
  const trust = { authorities: requestsCertificates ? authorities(own) : undefined }
  const certificate = usable(own, () => readServerCertificate({ ...texts, ...trust }, deps.nowMs))
  return { ...certificate, ...trust }
}

/** Returns the certificate of the HTTP port. Throws UserError. */
export function httpCertificate(deps: SslDeps): ClientCertificates {
  const texts = ownTexts(deps)
  return { ...usable(deps, () => readServerCertificate(texts, deps.nowMs)), authorities: undefined }
}

/** Checks that TLS can use the certificate that `load` returns. Any UserError names its source. */
function usable<T extends ServerCertificate>({ settings }: SslDeps, load: () => T): T {
  try {
    const certificate = load()
    const reason = whyUnusable(certificate)
    if (reason !== undefined) throw new UserError(reason)
    return certificate
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const source =
      settings.optionalText('ssl.keystore.location') ?? 'ssl.keystore.certificate.chain'
    throw new UserError(`${source}: ${error.message}`, error.exitCode, { cause: error })
  }
}

function ownTexts(deps: SslDeps): Omit<CertificateTexts, 'authorities'> {
  const { settings } = deps
  const own = storeIn(deps, 'ssl.keystore')
  if (own?.chain === '') {
    throw new UserError('ssl.keystore.location: the keystore contains no private key')
  }
  const lacksKey = own?.chain.includes('CERTIFICATE-----') && !own.key.includes('PRIVATE KEY-----')
  if (lacksKey && !settings.isSet(KEY_LOCATION)) {
    throw new UserError(
      `ssl.keystore.location: the file contains no private key; set ${KEY_LOCATION} if the key ` +
        'is in a separate file',
    )
  }
  return {
    chain: own?.chain ?? inlinePem(deps, 'ssl.keystore.certificate.chain', 'ssl.keystore.location'),
    key: keyFile(deps) ?? own?.key ?? inlinePem(deps, 'ssl.keystore.key', 'ssl.keystore.location'),
    passphrase: settings.optionalText('ssl.key.password') ?? undefined,
  }
}

/** Returns the private key if it has a file of its own. */
function keyFile({ settings, read }: SslDeps): string | undefined {
  const path = settings.optionalText(KEY_LOCATION)
  if (path === null) return undefined
  try {
    return normalizePem(decodeLoosely(read(path)))
  } catch (error) {
    throw unreadable(KEY_LOCATION, path, error)
  }
}

function unreadable(setting: string, path: string, cause: unknown): UserError {
  const reason = messageOf(cause)
  return new UserError(`${setting}: cannot read ${path}: ${reason}`, 2, { cause })
}

function authorities(deps: SslDeps): string {
  const store = storeIn(deps, 'ssl.truststore')
  if (store?.authorities === '') {
    throw new UserError('ssl.truststore.location: the truststore contains no CA certificate')
  }
  const pem =
    store?.authorities ?? inlinePem(deps, 'ssl.truststore.certificates', 'ssl.truststore.location')
  // OpenSSL would silently skip what it cannot parse, such as the end of a partly written file.
  if (hasValidCertificates(pem)) return pem
  const setting = store === undefined ? 'ssl.truststore.certificates' : 'ssl.truststore.location'
  throw new UserError(`${setting}: the CA certificates are not valid PEM`)
}

/** Returns PEM text that is given directly in a setting. */
function inlinePem({ settings }: SslDeps, setting: string, alternative: string): string {
  const text = settings.optionalText(setting)
  if (text !== null) return normalizePem(text)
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
    throw unreadable(`${which}.location`, path, error)
  }
}
