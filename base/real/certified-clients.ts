/** Ends the connections of clients whose certificates have expired or are no longer trusted. */
import type { X509Certificate } from 'node:crypto'
import { certificatesIn } from '../pem.ts'
import type { SocketHandle } from './sockets.ts'

const CHECK_MS = 2000

interface Client {
  readonly remote: string
  /** The client's certificate, followed by the issuers that it has sent. */
  readonly chain: readonly X509Certificate[]
  readonly endsAtMs: number
}

export class CertifiedClients {
  readonly #clients = new Map<SocketHandle, Client>()
  readonly #onEnded: (remote: string, reason: string) => void
  #timer: NodeJS.Timeout | undefined

  constructor(onEnded: (remote: string, reason: string) => void) {
    this.#onEnded = onEnded
  }

  add(socket: SocketHandle, remote: string, sent: readonly X509Certificate[]): void {
    // A client may send certificates that have nothing to do with its own.
    const end = sent.findIndex((one, at) => at > 0 && !isSignedBy(sent[at - 1]!, one))
    const chain = end === -1 ? sent : sent.slice(0, end)
    this.#clients.set(socket, { remote, chain, endsAtMs: Date.parse(chain[0]!.validTo) })
    this.#timer ??= setInterval(() => {
      this.#end('the client certificate has expired', ({ endsAtMs }) => Date.now() > endsAtMs)
    }, CHECK_MS).unref()
    socket.on('close', () => {
      this.#clients.delete(socket)
      if (this.#clients.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    })
  }

  trustOnly(authorities: string, sockets?: Iterable<SocketHandle>): void {
    const anchors = certificatesIn(authorities)
    const isAnchored = (one: X509Certificate): boolean =>
      anchors.some((anchor) => one.raw.equals(anchor.raw) || isSignedBy(one, anchor))
    this.#end(
      'the client certificate is no longer trusted',
      ({ chain }) => !chain.some(isAnchored),
      sockets,
    )
  }

  #end(
    reason: string,
    hasEnded: (client: Client) => boolean,
    sockets: Iterable<SocketHandle> = this.#clients.keys(),
  ): void {
    for (const socket of sockets) {
      const client = this.#clients.get(socket)!
      if (socket.destroyed || !hasEnded(client)) continue
      this.#onEnded(client.remote, reason)
      socket.destroy()
    }
  }
}

const isSignedBy = (one: X509Certificate, issuer: X509Certificate): boolean =>
  one.checkIssued(issuer) && one.verify(issuer.publicKey)
