/**
 * Network partitions for `odradek chaos cut` against `odradek dev`. This wrapper around a node's
 * RPC silently drops all traffic to and from the addresses listed in a file. No stream stays silent
 * for long: it breaks during a lasting partition, as when the transport's keepalive gets no
 * response, and after a short one if it has lost a message.
 *
 * Invariant: a stream that lost a message fails before it delivers another one, so streams stay
 * ordered and free of gaps.
 */
import {
  type Rpc,
  RpcError,
  type RpcPeer,
  type RpcServer,
  type RpcService,
  type RpcStream,
  type RpcStreamHandler,
} from '../rpc.ts'
import { systemText } from './system-text.ts'

/** How long the contents of the file are cached. */
const POLL_AGAIN_MS = 20
/** Streams break when two checks in a row find a partition, which matches the real keepalive. */
const KEEP_ALIVE_MS = 400

/**
 * The blocked addresses, read from a file with one 'host:port' per line. A missing file is empty.
 */
export class CutList {
  readonly #file: string
  #addresses: ReadonlySet<string> = new Set()
  #lookedMs = Number.NEGATIVE_INFINITY

  constructor(file: string) {
    this.#file = file
  }

  has(address: string): boolean {
    const nowMs = performance.now()
    if (nowMs - this.#lookedMs >= POLL_AGAIN_MS) {
      this.#lookedMs = nowMs
      this.#addresses = new Set(systemText(this.#file)?.split('\n'))
    }
    return this.#addresses.has(address)
  }
}

export class CutRpc implements Rpc {
  readonly #rpc: Rpc
  readonly #isCut: (address: string) => boolean

  constructor(rpc: Rpc, isCut: (address: string) => boolean) {
    this.#rpc = rpc
    this.#isCut = isCut
  }

  /** Servers are not wrapped, because the client end of each stream drops both directions. */
  serve(
    options: { readonly host: string; readonly port: number },
    service: RpcService,
  ): Promise<RpcServer> {
    return this.#rpc.serve(options, service)
  }

  peer(options: { readonly host: string; readonly port: number }): RpcPeer {
    const address = `${options.host}:${options.port}`
    return new CutPeer(this.#rpc.peer(options), address, () => this.#isCut(address))
  }
}

class CutPeer implements RpcPeer {
  readonly #peer: RpcPeer
  readonly #address: string
  readonly #isCut: () => boolean
  readonly #streams = new Set<CutStream>()
  /** Runs while there are streams. */
  #keepAlive: NodeJS.Timeout | undefined

  constructor(peer: RpcPeer, address: string, isCut: () => boolean) {
    this.#peer = peer
    this.#address = address
    this.#isCut = isCut
  }

  stream(method: string, handler: RpcStreamHandler): RpcStream {
    this.#keepAlive ??= this.#startKeepAlive()
    const stream = new CutStream(handler, this.#isCut, () => this.#forget(stream))
    this.#streams.add(stream)
    stream.hasLost = this.#isCut()
    stream.open(
      stream.hasLost ? unopened(this.#address, stream) : this.#peer.stream(method, stream),
    )
    return stream
  }

  async call(method: string, request: Uint8Array, timeoutMs: number): Promise<Buffer> {
    if (!this.#isCut()) return await this.#peer.call(method, request, timeoutMs)
    await new Promise((resolve) => setTimeout(resolve, timeoutMs).unref())
    throw new RpcError('timeout', `${method}: no response from ${this.#address}`)
  }

  close(): void {
    for (const stream of [...this.#streams]) {
      if (stream.hasLost) stream.cancel()
      this.#forget(stream)
    }
    this.#peer.close()
  }

  #startKeepAlive(): NodeJS.Timeout {
    let wasCut = false
    return setInterval(() => {
      const isCut = this.#isCut()
      for (const stream of [...this.#streams]) if (isCut ? wasCut : stream.hasLost) stream.fail()
      wasCut = isCut
    }, KEEP_ALIVE_MS).unref()
  }

  #forget(stream: CutStream): void {
    this.#streams.delete(stream)
    if (this.#streams.size > 0) return
    clearInterval(this.#keepAlive)
    this.#keepAlive = undefined
  }
}

/** Stands in for a stream that is opened during a partition, and never reaches its peer. */
function unopened(remote: string, handler: RpcStreamHandler): RpcStream {
  const cancel = () => queueMicrotask(() => handler.onClose(undefined))
  return { remote, send: () => true, end: cancel, cancel }
}

/** Intercepts the messages between a stream and its handler. */
class CutStream implements RpcStream, RpcStreamHandler {
  /** Whether a message was dropped, or the stream was opened during a partition. */
  hasLost = false
  readonly #handler: RpcStreamHandler
  readonly #isCut: () => boolean
  readonly #onEnd: () => void
  #stream: RpcStream | undefined
  #isClosed = false

  constructor(handler: RpcStreamHandler, isCut: () => boolean, onEnd: () => void) {
    this.#handler = handler
    this.#isCut = isCut
    this.#onEnd = onEnd
  }

  open(stream: RpcStream): void {
    this.#stream = stream
  }

  get remote(): string {
    return this.#stream!.remote
  }

  get identity() {
    return this.#stream!.identity
  }

  send(message: Uint8Array): boolean {
    return this.#passes() ? this.#stream!.send(message) : true
  }

  end(): void {
    if (this.hasLost) this.#stream!.cancel()
    else this.#stream!.end()
  }

  cancel(): void {
    this.#stream!.cancel()
  }

  /** Closes the stream as broken by the partition. */
  fail(): void {
    this.hasLost = true
    this.cancel()
  }

  onMessage(message: Buffer): void {
    if (this.#passes()) this.#handler.onMessage(message)
  }

  onDrain(): void {
    this.#handler.onDrain()
  }

  onClose(error: RpcError | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#onEnd()
    const broken = new RpcError('unavailable', 'the network is partitioned')
    this.#handler.onClose(this.hasLost ? broken : error)
  }

  /** Returns false if a message must be dropped. The first one after healing cancels the stream. */
  #passes(): boolean {
    if (this.#isCut()) {
      this.hasLost = true
      return false
    }
    if (this.hasLost) this.#stream!.cancel()
    return !this.hasLost
  }
}
