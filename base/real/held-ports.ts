/**
 * Keeps the kernel from assigning a closed loopback port to another socket, so that its owner can
 * listen on it again. A bound socket that does not listen occupies the port, while
 * connections to it are still refused. Other systems may ignore such connections instead, so this
 * does nothing outside Linux.
 */
import { BoundSocket } from 'node:net'

const HOST = '127.0.0.1'

export class HeldPorts {
  readonly #sockets = new Map<number, BoundSocket>()
  #canHold = process.platform === 'linux'

  hold(port: number): void {
    if (!this.#canHold || port === 0 || this.#sockets.has(port)) return
    try {
      this.#sockets.set(port, new BoundSocket({ host: HOST, port }))
    } catch {
      // If the port is taken, the next listen reports it.
    }
  }

  release(port: number): void {
    this.#sockets.get(port)?.close()
    this.#sockets.delete(port)
  }

  close(): void {
    this.#canHold = false
    for (const port of this.#sockets.keys()) this.release(port)
  }
}
