/**
 * A grpc-js certificate provider, so that each new inter-node connection uses the latest
 * certificates. Listeners are first notified asynchronously, because they are not ready during the
 * call that adds them.
 */

import type { SecureContext, SecureContextOptions } from 'node:tls'
import type { ChannelCredentials, experimental, ServerCredentials } from '@grpc/grpc-js'
import { asTrustAnchors } from '../base/pem.ts'
import { type TlsSide, tlsSide } from '../base/real/sockets.ts'
import { secureContextOf } from '../base/real/tls.ts'
import type { NodeCertificates } from './certificates.ts'

type OnAuthorities = experimental.CaCertificateUpdateListener
type OnIdentity = experimental.IdentityCertificateUpdateListener

export interface TlsVersions {
  readonly oldest: 'TLSv1.2' | 'TLSv1.3'
  readonly newest: 'TLSv1.2' | 'TLSv1.3'
}

const ALL_VERSIONS: TlsVersions = { oldest: 'TLSv1.2', newest: 'TLSv1.3' }

export class LinkCertificates implements experimental.CertificateProvider {
  current: NodeCertificates
  readonly #versions: TlsVersions
  #clientContext: SecureContext | undefined
  readonly #sides = new Map<TlsSide['role'], TlsSide>()
  readonly #onAuthorities = new Set<OnAuthorities>()
  readonly #onIdentity = new Set<OnIdentity>()

  constructor(certificates: NodeCertificates, versions = ALL_VERSIONS) {
    this.current = certificates
    this.#versions = versions
  }

  /** Limits the TLS versions of incoming connections. grpc-js has no option for this. */
  restrictServer(credentials: ServerCredentials): ServerCredentials {
    return Object.assign(credentials, { calculateSecureContextOptions: () => this.context() })
  }

  /** Limits the TLS versions of outgoing connections. */
  restrictChannel(credentials: ChannelCredentials): ChannelCredentials {
    const getLatestSecureContext = () => this.clientContext()
    return Object.assign(credentials, { getLatestSecureContext })
  }

  /** Creating a context costs more than a handshake, so outgoing connections share one. */
  clientContext(): SecureContext {
    this.#clientContext ??= secureContextOf(this.context())
    return this.#clientContext
  }

  /** Describes one side of the sockets that carry records. Each needs a trusted certificate. */
  side(role: TlsSide['role']): TlsSide {
    return this.#sides.getOrInsertComputed(role, () =>
      tlsSide(role, { ...this.context(), requestCert: true, rejectUnauthorized: true }),
    )
  }

  /** The options for a TLS context with the latest certificates. */
  context(): SecureContextOptions {
    const { oldest: minVersion, newest: maxVersion } = this.#versions
    const { chain: cert, key, authorities } = this.current
    return { cert, key, ca: asTrustAnchors(authorities), minVersion, maxVersion }
  }

  renew(certificates: NodeCertificates): void {
    this.current = certificates
    this.#clientContext = undefined
    this.#sides.clear()
    for (const listener of this.#onAuthorities) this.#publishCas(listener)
    for (const listener of this.#onIdentity) this.#publishIdentity(listener)
  }

  addCaCertificateListener(listener: OnAuthorities): void {
    this.#onAuthorities.add(listener)
    queueMicrotask(() => this.#publishCas(listener))
  }

  removeCaCertificateListener(listener: OnAuthorities): void {
    this.#onAuthorities.delete(listener)
  }

  addIdentityCertificateListener(listener: OnIdentity): void {
    this.#onIdentity.add(listener)
    queueMicrotask(() => this.#publishIdentity(listener))
  }

  removeIdentityCertificateListener(listener: OnIdentity): void {
    this.#onIdentity.delete(listener)
  }

  #publishCas(listener: OnAuthorities): void {
    listener({ caCertificate: Buffer.from(asTrustAnchors(this.current.authorities)) })
  }

  #publishIdentity(listener: OnIdentity): void {
    const { chain, key } = this.current
    listener({ certificate: Buffer.from(chain), privateKey: Buffer.from(key) })
  }
}
