/**
 * A client network that occasionally delays an EndTxn request. The request is delivered after the
 * client has timed out, retried on another connection and started producing for its next
 * transaction (KAFKA-17754). The old connection stays open until then.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Connection, Network } from '../../../base/network.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { WrappedConnection, WrappedNetwork } from '../../../base/testing/wrapped-network.ts'

const PRODUCE = 0
const END_TXN = 26
const API_KEY_AT = 4
const LATE_CHANCE = 0.2
/** How long an abandoned connection is kept open. */
const KEPT_MS = 10_000

export class LateEnds extends WrappedNetwork {
  readonly clock: Clock
  readonly random: SimRandom
  /** Connections that the client has abandoned with a request still held back. */
  readonly late = new Set<LateConnection>()

  constructor(deps: { network: Network; clock: Clock }, random: SimRandom) {
    super(deps.network)
    this.clock = deps.clock
    this.random = random
  }

  wrap(connection: Connection): Connection {
    return new LateConnection(connection, this)
  }
}

class LateConnection extends WrappedConnection {
  readonly #ends: LateEnds
  /** The delayed EndTxn request and everything written after it. */
  #held: Uint8Array[] = []

  constructor(connection: Connection, ends: LateEnds) {
    super(connection)
    this.#ends = ends
  }

  /** Assumes that the client writes only complete frames. */
  override write(buffers: readonly Uint8Array[]): void {
    const { random, late } = this.#ends
    const apiKey = Buffer.from(buffers[0]!).readInt16BE(API_KEY_AT)
    if (apiKey === END_TXN && random.chance(LATE_CHANCE)) this.#held.push(...buffers)
    else if (this.#held.length > 0) this.#held.push(...buffers)
    else super.write(buffers)
    if (apiKey !== PRODUCE) return
    for (const one of late) one.#leave()
    late.clear()
  }

  #leave(): void {
    super.write(this.#held)
    this.#held = []
  }

  override destroy(error?: Error): void {
    const { clock, late } = this.#ends
    if (this.#held.length === 0) {
      super.destroy(error)
      return
    }
    late.add(this)
    clock.after(KEPT_MS, () => {
      late.delete(this)
      super.destroy()
    })
  }
}
