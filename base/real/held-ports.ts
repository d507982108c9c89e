/**
 * Keeps the kernel from assigning a closed loopback port to another socket, so that its owner can
 * listen on it again. A socket that is connected to itself occupies the port, while connections to
 * it are still refused. This needs Linux, and does nothing elsewhere.
 */
import { connect, type Socket } from 'node:net'

const HOST = '127.0.0.1'

export class HeldPorts {
  readonly #sockets = new Map<number, Socket>()
  #canHold = process.platform === 'linux'

  hold(port: number): void {
    if (!this.#canHold || port === 0 || this.#sockets.has(port)) return
    const socket = connect({ host: HOST, port, localAddress: HOST, localPort: port })
    socket.on('error', () => {}) // If the port is taken, the next listen reports it.
    this.#sockets.set(port, socket.unref())
  }

  release(port: number): void {
    this.#sockets.get(port)?.destroy()
    this.#sockets.delete(port)
  }

  close(): void {
    this.#canHold = false
    for (const port of this.#sockets.keys()) this.release(port)
  }
}
