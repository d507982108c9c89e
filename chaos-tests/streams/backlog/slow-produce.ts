/** A client network on which Produce requests, and whatever follows them, arrive late. */
import type { Clock } from '../../../base/clock.ts'
import type { Connection, Network } from '../../../base/network.ts'
import { WrappedConnection, WrappedNetwork } from '../../../base/testing/wrapped-network.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'

/** The API key follows the length of the request. */
const API_KEY_AT = 4

export class SlowProduce extends WrappedNetwork {
  readonly #clock: Clock
  readonly #delayMs: number

  constructor(network: Network, clock: Clock, delayMs: number) {
    super(network)
    this.#clock = clock
    this.#delayMs = delayMs
  }

  wrap(connection: Connection): Connection {
    if (this.#delayMs === 0) return connection
    const wrapped = new WrappedConnection(connection)
    const held: Buffer[] = []
    wrapped.write = (buffers) => {
      const request = Buffer.concat(buffers)
      if (held.length > 0) held.push(request)
      else if (request.readInt16BE(API_KEY_AT) !== produce.key) connection.write([request])
      else {
        held.push(request)
        this.#clock.after(this.#delayMs, () => connection.write(held.splice(0)))
      }
    }
    return wrapped
  }
}
