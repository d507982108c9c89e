/**
 * Loads and validates node certificates. A certificate identifies its cluster and node by the
 * subject alternative name `odradek://CLUSTER-ID/nodes/NODE-ID`. Host names and IP addresses are
 * not verified between nodes. `odradek certs node` generates such certificates.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { UserError } from '../base/errors.ts'
import type { RpcIdentity } from '../base/rpc.ts'

export interface Expiring {
  /** Returns the earliest expiry of the certificate and of the CAs that matter at this time. */
  expiryAt(nowMs: number): number
  /** Notes that a client depends on the CAs above this chain, which then always matter. */
  noteClient(chain: readonly X509Certificate[]): void
}

/** A node's TLS credentials, in PEM format. */
export interface NodeCertificates extends Expiring {
  /** The node's certificate, followed by any intermediate CA certificates. */
  readonly chain: string
  /** The unencrypted private key. */
  readonly key: string
  /** The trusted CA certificates. */
  readonly authorities: string
  /** The identity in the node's certificate. */
  readonly identity: RpcIdentity
}

export interface CertificateTexts {
  readonly chain: string
  readonly key: string
  /** The passphrase of the key, or undefined if the key is not encrypted. */
  readonly passphrase?: string | undefined
  readonly authorities: string
}

/** The certificate that a listener presents to clients. */
export interface ServerCertificate extends Expiring {
  /** The certificate followed by any intermediate CA certificates, in PEM format. */
  readonly chain: string
  /** The unencrypted private key, in PEM format. */
  readonly key: string
}

const EXAMPLE = 'generate certificates with `odradek certs node`'

/**
 * Validates the key, identity, validity period and CA of a node certificate. Throws `UserError`.
 */
export function readCertificates(
  texts: CertificateTexts,
  nodeId: number,
  nowMs: number,
): NodeCertificates {
  const { chain, authorities } = texts
  const certificates = certificatesIn(chain, 'the certificate of this node')
  const certificate = certificates[0]!
  const trusted = certificatesIn(authorities, 'the CA certificate')
  const key = keyOf(certificate, texts)
  const identity = identityIn(certificate.subjectAltName)
  if (identity === undefined) {
    throw new UserError(
      'the certificate does not identify a node; it needs the subject alternative name ' +
        `URI:${identityUri({ nodeId, clusterId: 'CLUSTER-ID' })}: ${EXAMPLE}`,
    )
  }
  if (identity.nodeId !== nodeId) {
    throw new UserError(
      `the certificate belongs to node ${identity.nodeId}, but this is node ${nodeId}: ` +
        'use the certificate that was issued for this node',
    )
  }
  const expiry = expiryOf(certificates, trusted, nowMs)
  if (!isSigned(certificates, trusted)) {
    throw new UserError(
      'the certificate of this node is not signed by a CA in ssl.truststore, so no other node ' +
        `would trust it: give all nodes the ca.pem that signed their certificates, or ${EXAMPLE}`,
    )
  }
  return { chain, key: pemOf(key), authorities, identity, ...expiry }
}

/** Like `readCertificates`, but without the identity and CA checks. Throws `UserError`. */
export function readServerCertificate(
  texts: Omit<CertificateTexts, 'authorities'> & { readonly authorities?: string | undefined },
  nowMs: number,
): ServerCertificate {
  const { chain, authorities } = texts
  const certificates = certificatesIn(chain, 'the certificate of this node')
  const trusted = authorities === undefined ? [] : certificatesIn(authorities, 'the CA certificate')
  const key = keyOf(certificates[0]!, texts)
  return { chain, key: pemOf(key), ...expiryOf(certificates, trusted, nowMs) }
}

/**
 * Finds the certificates that connections depend on: this node's own, the CAs above it, and the
 * trusted CAs that may have signed for others. A CA that was renewed under the same name counts
 * with its latest expiry. An expired CA is ignored unless it is above this node or a client.
 */
function expiryOf(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
  loadedMs: number,
): Expiring {
  const all = [...chain.slice(1), ...trusted]
  const latest = new Map<string, number>()
  for (const { subject, validTo } of all) {
    latest.set(subject, Math.max(latest.get(subject) ?? 0, Date.parse(validTo)))
  }
  const issuers = new Set([chain[0]!.issuer])
  // Iterating over a set also visits the entries that are added meanwhile.
  for (const name of issuers) {
    // A trusted CA ends the path, even if another CA has cross-signed it.
    const anchors = trusted.filter(({ subject }) => subject === name)
    const candidates = anchors.length > 0 ? anchors : all.filter(({ subject }) => subject === name)
    for (const { issuer } of candidates) issuers.add(issuer)
  }
  const ownEndMs = endOf(chain[0]!, loadedMs)
  return {
    expiryAt(nowMs) {
      const ends = [...latest].filter(([name, endMs]) => issuers.has(name) || endMs > nowMs)
      return Math.min(ownEndMs, ...ends.map(([, endMs]) => endMs))
    },
    noteClient(chain) {
      for (const { issuer } of chain) if (latest.has(issuer)) issuers.add(issuer)
    },
  }
}

const pemOf = (key: KeyObject) => key.export({ type: 'pkcs8', format: 'pem' }).toString()

function keyOf(certificate: X509Certificate, texts: Omit<CertificateTexts, 'authorities'>) {
  const key = keyIn(texts)
  if (certificate.checkPrivateKey(key)) return key
  throw new UserError(`the private key does not match the certificate of this node: ${EXAMPLE}`)
}

/** Returns the expiry time. Throws `UserError` if the certificate is expired or not yet valid. */
function endOf({ validFrom, validTo }: X509Certificate, nowMs: number): number {
  const expiresAtMs = Date.parse(validTo)
  if (expiresAtMs > nowMs && Date.parse(validFrom) <= nowMs) return expiresAtMs
  throw new UserError(`the certificate is only valid from ${validFrom} to ${validTo}: renew it`)
}

const ONE_CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Parses the certificates in a PEM text. Throws `UserError` unless there is at least one. */
function certificatesIn(pem: string, what: string): readonly X509Certificate[] {
  try {
    return (pem.match(ONE_CERTIFICATE) ?? [pem]).map((one) => new X509Certificate(one))
  } catch (error) {
    throw new UserError(`${what} is not valid PEM: ${EXAMPLE}`, 1, { cause: error })
  }
}

/** Returns true if the first certificate of the chain leads to a trusted CA. */
function isSigned(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  let last = chain[0]!
  // Limit the steps to the length of the chain, in case it contains a cycle.
  for (let step = 0; step < chain.length; step++) {
    const by = (other: X509Certificate) => last.checkIssued(other) && last.verify(other.publicKey)
    if (authorities.some(by)) return true
    const next = chain.find(by)
    if (next === undefined) return false
    last = next
  }
  return false
}

function keyIn({ key, passphrase }: Omit<CertificateTexts, 'authorities'>): KeyObject {
  try {
    return createPrivateKey(passphrase === undefined ? key : { key, passphrase })
  } catch (error) {
    throw new UserError(
      'the private key of this node cannot be read: it must be PEM, and ssl.key.password ' +
        'must be correct',
      1,
      { cause: error },
    )
  }
}

/** The subject alternative name of a node. */
export function identityUri({ nodeId, clusterId }: RpcIdentity): string {
  return `odradek://${clusterId}/nodes/${nodeId}`
}

/** Parses subject alternative names in Node's format: 'DNS:localhost, URI:odradek://...'. */
export function identityIn(names: string | undefined): RpcIdentity | undefined {
  const match = /(?:^|, )URI:odradek:\/\/([\w-]{1,64})\/nodes\/(\d{1,9})(?=, |$)/.exec(names ?? '')
  if (match === null) return undefined
  return { clusterId: match[1]!, nodeId: Number(match[2]) }
}

/** Returns the reason to reject a peer authenticated as `other`, or undefined to accept it. */
export function rejectionReason(
  own: RpcIdentity,
  other: RpcIdentity | undefined,
): string | undefined {
  if (other === undefined) return 'the certificate of the peer does not identify a node'
  if (other.clusterId === own.clusterId) return undefined
  return (
    `the certificate of the peer is for cluster ${other.clusterId}, but node ${own.nodeId} is in ` +
    `cluster ${own.clusterId}: correct controller.quorum.voters, or replace one of the certificates`
  )
}
