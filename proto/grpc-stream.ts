/**
 * One end of a gRPC stream of opaque messages, with backpressure based on the unsent bytes.
 *
 * grpc-js gives a server the same event whether its client ended the stream or was disconnected. A
 * client that ends cleanly therefore sends the reserved END_MARKER first, and an end without
 * that message is treated as a lost connection.
 */
import { asBuffer } from '../base/bytes.ts'
import type { Clock } from '../base/clock.ts'
import { trackAllocation } from '../base/real/young.ts'
import { RpcError, type RpcIdentity, type RpcStream, type RpcStreamHandler } from '../base/rpc.ts'

/** `send` signals backpressure at this many unsent bytes, until half of them have been sent. */
const WINDOW_BYTES = 1024 * 1024

const END_MARKER = Buffer.from('5b0f7c1de2a94f63b8d4917e3ac06f25', 'hex')

/** The methods that client-side and server-side calls have in common. */
export interface DuplexCall {
  write(message: Buffer, written: () => void): boolean
  end(): void
}

export interface StreamDeps {
  readonly clock: Clock
  readonly owner: Set<GrpcStream>
  readonly remote: string
  readonly side: 'client' | 'server'
  /** Returns the identity in the peer's certificate. */
  identity(): RpcIdentity | undefined
}

const UNATTACHED: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }

export class GrpcStream implements RpcStream {
  readonly remote: string
  readonly #clock: Clock
  readonly #call: DuplexCall
  readonly #abort: (error: RpcError) => void
  readonly #owner: Set<GrpcStream>
  readonly #side: 'client' | 'server'
  readonly #identityOf: () => RpcIdentity | undefined
  #identity: RpcIdentity | undefined
  #handler: RpcStreamHandler = UNATTACHED
  #queuedBytes = 0
  #needsDrain = false
  #isEnded = false
  #hasEndMarker = false
  #isClosed = false

  /** `abort` signals an error to both ends. The stream stays in `parts.owner` while it is open. */
  constructor(deps: StreamDeps, call: DuplexCall, abort: (error: RpcError) => void) {
    this.remote = deps.remote
    this.#clock = deps.clock
    this.#owner = deps.owner
    this.#side = deps.side
    this.#identityOf = () => deps.identity()
    this.#call = call
    this.#abort = abort
    this.#owner.add(this)
  }

  get identity(): RpcIdentity | undefined {
    this.#identity ??= this.#identityOf()
    return this.#identity
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  attach(handler: RpcStreamHandler): void {
    this.#handler = handler
  }

  send(message: Uint8Array): boolean {
    if (this.#isClosed || this.#isEnded) return false
    const { length } = message
    this.#queuedBytes += length
    trackAllocation(length) // grpc-js copies the message to prepend its length
    this.#call.write(asBuffer(message), () => this.#left(length))
    if (this.#queuedBytes < WINDOW_BYTES) return true
    this.#needsDrain = true
    return false
  }

  end(): void {
    if (this.#isClosed || this.#isEnded) return
    this.#isEnded = true
    if (this.#side === 'client') this.#call.write(END_MARKER, () => {})
    this.#call.end()
  }

  /** Called on the server when the client has half-closed the stream. */
  otherEnded(): void {
    if (this.#isEnded) return
    if (this.#hasEndMarker) this.end()
    else this.close(new RpcError('cancelled', this.remote))
  }

  cancel(): void {
    this.breakOff(new RpcError('cancelled', this.remote))
  }

  breakOff(error: RpcError): void {
    if (this.#isClosed) return
    this.#abort(error)
    this.close(error)
  }

  received(message: Buffer): void {
    if (this.#isClosed) return
    trackAllocation(2 * message.length) // allocated once by the socket and once for reassembly
    if (this.#side === 'server' && message.equals(END_MARKER)) this.#hasEndMarker = true
    else this.#handler.onMessage(message)
  }

  /**
   * Closes the stream and notifies the handler asynchronously. Only the first call has an effect.
   */
  close(error: RpcError | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#owner.delete(this)
    this.#clock.soon(() => this.#handler.onClose(error))
  }

  #left(sizeBytes: number): void {
    this.#queuedBytes -= sizeBytes
    if (!this.#needsDrain || this.#isClosed || this.#queuedBytes > WINDOW_BYTES / 2) return
    this.#needsDrain = false
    this.#handler.onDrain()
  }
}
