/**
 * Implements the `late-replay` fault. It captures clients' Produce requests and sends them again
 * much later on a different connection. A node that fails to deduplicate them writes duplicates.
 */
import type { Connection, ConnectionHandler, Network } from '../../../base/network.ts'
import { WrappedConnection, WrappedNetwork } from '../../../base/testing/wrapped-network.ts'

const KEPT_MAX = 64
const FRAME_BYTES_MAX = 1024 * 1024
const PRODUCE = 0
const API_KEY_AT = 4

/** The most recent Produce frames from all clients. */
export class CapturedFrames {
  readonly #frames: Buffer[] = []

  get count(): number {
    return this.#frames.length
  }

  /** Index 0 is the oldest frame. */
  at(index: number): Buffer | undefined {
    return this.#frames[index]
  }

  add(frame: Buffer): void {
    this.#frames.push(frame)
    if (this.#frames.length > KEPT_MAX) this.#frames.shift()
  }
}

/** A client network that captures outgoing Produce frames. */
export class TappedNetwork extends WrappedNetwork {
  readonly #kept: CapturedFrames

  constructor(network: Network, kept: CapturedFrames) {
    super(network)
    this.#kept = kept
  }

  wrap(connection: Connection): Connection {
    return new TappedConnection(connection, this.#kept)
  }
}

class TappedConnection extends WrappedConnection {
  readonly #kept: CapturedFrames
  #pending: Buffer = Buffer.alloc(0)

  constructor(connection: Connection, kept: CapturedFrames) {
    super(connection)
    this.#kept = kept
  }

  override write(buffers: readonly Uint8Array[]): void {
    super.write(buffers)
    this.#pending = Buffer.concat([this.#pending, ...buffers])
    while (this.#pending.length > API_KEY_AT + 1) {
      const end = 4 + this.#pending.readInt32BE(0)
      if (this.#pending.length < end) return
      const frame = this.#pending.subarray(0, end)
      const isProduce = frame.readInt16BE(API_KEY_AT) === PRODUCE
      if (isProduce && frame.length <= FRAME_BYTES_MAX) this.#kept.add(Buffer.from(frame))
      this.#pending = this.#pending.subarray(end)
    }
  }
}

const DEAF: ConnectionHandler = { onBytes() {}, onDrain() {}, onClose() {} }

/** Sends frames to a node and ignores the responses. */
export async function replay(
  network: Network,
  to: { readonly host: string; readonly port: number },
  frames: readonly Buffer[],
): Promise<Connection | undefined> {
  try {
    const connection = await network.connect({ ...to, timeoutMs: 1000 }, () => DEAF)
    connection.write(frames)
    return connection
  } catch {
    return undefined // the node is not listening
  }
}
