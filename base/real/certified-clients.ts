/** Ends the connections of clients whose certificates have expired or are no longer trusted. */
import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { certificatesIn } from '../pem.ts'

const CHECK_MS = 2000

interface Client {
  /** The client's certificate, followed by the issuers that it has sent. */
  readonly chain: readonly X509Certificate[]
  readonly endsAtMs: number
}

export class CertifiedClients {
  readonly #clients = new Map<Socket, Client>()
  readonly #onEnded: (socket: Socket, reason: string) => void
  #timer: NodeJS.Timeout | undefined

  constructor(onEnded: (socket: Socket, reason: string) => void) {
    this.#onEnded = onEnded
  }

  add(socket: Socket, certificate: X509Certificate): void {
    const chain = [certificate]
    // A client may send certificates that have nothing to do with its own.
    for (let one = certificate; one.issuerCertificate && isSignedBy(one, one.issuerCertificate);) {
      one = one.issuerCertificate
      chain.push(one)
    }
    this.#clients.set(socket, { chain, endsAtMs: Date.parse(certificate.validTo) })
    this.#timer ??= setInterval(() => {
      this.#end('the client certificate has expired', ({ endsAtMs }) => Date.now() > endsAtMs)
    }, CHECK_MS).unref()
    socket.once('close', () => {
      this.#clients.delete(socket)
      if (this.#clients.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    })
  }

  trustOnly(authorities: string): void {
    const anchors = certificatesIn(authorities)
    const isAnchored = (one: X509Certificate): boolean =>
      anchors.some((anchor) => one.raw.equals(anchor.raw) || isSignedBy(one, anchor))
    this.#end('the client certificate is no longer trusted', ({ chain }) => !chain.some(isAnchored))
  }

  #end(reason: string, hasEnded: (client: Client) => boolean): void {
    for (const [socket, client] of this.#clients) {
      if (socket.destroyed || !hasEnded(client)) continue
      this.#onEnded(socket, reason)
      socket.destroy()
    }
  }
}

const isSignedBy = (one: X509Certificate, issuer: X509Certificate): boolean =>
  one.checkIssued(issuer) && one.verify(issuer.publicKey)
