/** Lets one HTTP server accept both TLS and plaintext, which it tells apart by the first byte. */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { localSockets } from '../../base/real/sockets.ts'
import type { TlsListeners } from '../../base/real/tls.ts'

const TLS_HANDSHAKE = 0x16
const FIRST_BYTE_TIMEOUT_MS = 5000

/** Must be called before any other listener for connections is added. */
export function acceptTls(server: Server, tls: TlsListeners): void {
  const httpListeners = server.listeners('connection')
  server.removeAllListeners('connection')
  const serveHttp = (socket: Socket) => {
    for (const listener of httpListeners) listener.call(server, socket)
  }
  const handshakes = tls.server(localSockets, ({ socket }) => serveHttp(socket))
  server.on('connection', (socket) => {
    const destroy = () => socket.destroy()
    socket.on('error', destroy)
    socket.setTimeout(FIRST_BYTE_TIMEOUT_MS, destroy)
    socket.once('data', (first: Buffer) => {
      socket.setTimeout(0, destroy)
      socket.pause()
      socket.unshift(first)
      if (first[0] === TLS_HANDSHAKE) handshakes.emit('connection', socket)
      else {
        serveHttp(socket)
        socket.resume()
      }
    })
  })
}
