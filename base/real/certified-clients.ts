/** Ends the connections of clients whose certificates have expired or are no longer trusted. */
import type { X509Certificate } from 'node:crypto'
import { certificatesIn } from '../pem.ts'
import { isSignedBy, type SocketHandle } from './sockets.ts'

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

  add(socket: SocketHandle, remote: string, chain: readonly X509Certificate[]): void {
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
