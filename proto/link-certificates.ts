/**
 * A grpc-js certificate provider, so that each new inter-node connection uses the latest
 * certificates. Listeners are first notified asynchronously, because they are not ready during the
 * call that adds them.
 */
import type { experimental } from '@grpc/grpc-js'
import { asTrustAnchors } from '../base/pem.ts'
import type { NodeCertificates } from './certificates.ts'

type OnAuthorities = experimental.CaCertificateUpdateListener
type OnIdentity = experimental.IdentityCertificateUpdateListener

export class LinkCertificates implements experimental.CertificateProvider {
  current: NodeCertificates
  readonly #onAuthorities = new Set<OnAuthorities>()
  readonly #onIdentity = new Set<OnIdentity>()

  constructor(certificates: NodeCertificates) {
    this.current = certificates
  }

  renew(certificates: NodeCertificates): void {
    this.current = certificates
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
