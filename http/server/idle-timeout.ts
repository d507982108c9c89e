/**
 * Disconnects idle clients. A connection is idle only while the server is waiting for the client,
 * so the timeout never ends a request that is being handled, however long that takes.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'

export function limitIdleTime(server: Server, timeoutMs: number): void {
  server.setTimeout(timeoutMs)
  server.prependListener('request', (_request, response) => {
    // With this listener, Node leaves it to the application to close the socket. A client that is
    // slow to send its request is subject to the server's request timeout.
    response.on('timeout', (socket: Socket) => {
      const isWaitingForClient = socket.writableLength > 0
      if (isWaitingForClient) socket.destroy()
      else socket.setTimeout(timeoutMs)
    })
  })
}
