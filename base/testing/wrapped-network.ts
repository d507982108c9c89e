/** Base class for client networks that intercept connections and forward calls by default. */
import type { Connection, ConnectionHandler, Network } from '../network.ts'

export abstract class WrappedNetwork implements Network {
  readonly #network: Network

  constructor(network: Network) {
    this.#network = network
  }

  abstract wrap(connection: Connection): Connection

  listen(...call: Parameters<Network['listen']>): ReturnType<Network['listen']> {
    return this.#network.listen(...call)
  }

  async connect(
    options: { readonly host: string; readonly port: number; readonly timeoutMs: number },
    handler: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection> {
    let wrapped: Connection | undefined
    const connection = await this.#network.connect(options, (raw) => {
      wrapped = this.wrap(raw)
      return handler(wrapped)
    })
    return wrapped ?? connection
  }
}

export class WrappedConnection implements Connection {
  readonly remote: string
  readonly remoteAddress: string
  readonly #connection: Connection

  constructor(connection: Connection) {
    this.#connection = connection
    this.remote = connection.remote
    this.remoteAddress = connection.remoteAddress
  }

  write(buffers: readonly Uint8Array[]): void {
    this.#connection.write(buffers)
  }

  queuedBytes(): number {
    return this.#connection.queuedBytes()
  }

  pause(): void {
    this.#connection.pause()
  }

  resume(): void {
    this.#connection.resume()
  }

  end(): void {
    this.#connection.end()
  }

  destroy(error?: Error): void {
    this.#connection.destroy(error)
  }
}
