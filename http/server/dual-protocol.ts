/** Lets one HTTP server accept both TLS and plaintext, which it tells apart by the first byte. */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import type { TlsListeners } from '../../base/real/tls.ts'

const TLS_HANDSHAKE = 0x16
const FIRST_BYTE_TIMEOUT_MS = 5000

/** Returns a function that closes all connections, including those still in their handshake. */
export function acceptTls(server: Server, tls: TlsListeners): () => void {
  const httpListeners = server.listeners('connection')
  server.removeAllListeners('connection')
  const serveHttp = (socket: Socket) => {
    for (const listener of httpListeners) listener.call(server, socket)
  }
  const handshakes = tls.server(serveHttp)
  const sockets = new Set<Socket>()
  server.on('connection', (socket) => {
    const destroy = () => socket.destroy()
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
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
  return () => {
    for (const socket of sockets) socket.destroy()
  }
}
