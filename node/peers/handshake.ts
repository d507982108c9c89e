/**
 * The handshake that opens every stream. The client sends its hello and continues without waiting.
 * Neither side delivers a message before it has checked the other's hello.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import {
  denialOf,
  RpcError,
  type RpcPeer,
  type RpcStream,
  type RpcStreamHandler,
} from '../../base/rpc.ts'
import { firstFrame } from '../../proto/codecs.ts'
import type { Hello } from '../../proto/generated/messages.ts'
import {
  ANY_NODE,
  denied,
  helloOf,
  type RemoteNode,
  rejectionOf,
  remoteOf,
  type SelfIdentity,
} from './hello.ts'

/** A stream is cancelled if its hello does not arrive within this time. */
const HELLO_WITHIN_MS = 2000

export interface HandshakeOptions {
  readonly self: SelfIdentity
  readonly toNodeId: number
  readonly handler: RpcStreamHandler
  /** Called once the remote node has identified itself and is accepted. */
  onHandshake?(remote: RemoteNode): void
}

/**
 * Opens a stream and sends the hello. If either side rejects the other, the handler is closed with
 * 'denied' and the reason.
 */
export function openWithHandshake(
  channel: RpcPeer,
  method: string,
  options: HandshakeOptions,
): RpcStream {
  const handshake = new ClientHandshake(options)
  const stream = channel.stream(method, handshake)
  handshake.stream = stream
  stream.send(firstFrame.encode({ hello: helloOf(options.self, options.toNodeId) }))
  return stream
}

class ClientHandshake implements RpcStreamHandler {
  stream: RpcStream | undefined
  readonly #options: HandshakeOptions
  #isDone = false
  #rejection: RpcError | undefined

  constructor(options: HandshakeOptions) {
    this.#options = options
  }

  onMessage(message: Buffer): void {
    if (this.#isDone) this.#options.handler.onMessage(message)
    else if (this.#rejection === undefined) this.#checkHello(message)
  }

  onDrain(): void {
    this.#options.handler.onDrain()
  }

  onClose(error: RpcError | undefined): void {
    const rejection = this.#rejection
    const { handler } = this.#options
    if (rejection !== undefined) handler.onClose(rejection)
    else if (error === undefined && !this.#isDone) handler.onClose(closedBeforeHello(this.stream))
    else handler.onClose(error)
  }

  #checkHello(message: Buffer): void {
    const { self, toNodeId } = this.#options
    const hello = helloIn(message)
    if (hello === undefined)
      this.#reject(new RpcError('denied', 'the remote end is not an Odradek node'))
    else if (hello.refusal !== '') this.#reject(denialOf(hello.refusal, hello.refusalCause))
    else {
      const rejection = rejectionOf(self, hello, {
        nodeId: toNodeId,
        identity: this.stream?.identity,
      })
      if (rejection !== undefined) this.#reject(rejection)
      else {
        this.#isDone = true
        this.#options.onHandshake?.(remoteOf(hello))
      }
    }
  }

  #reject(reason: RpcError): void {
    this.#rejection = reason
    this.stream?.cancel()
  }
}

export interface AcceptOptions {
  readonly clock: Clock
  readonly self: SelfIdentity
  readonly stream: RpcStream
  /** Returns a reason to reject a node even though its hello is valid. */
  rejectionReason?(remote: RemoteNode): string | undefined
  /** Returns the handler for the messages after the hello. Throws RpcError to reject the stream. */
  accept(remote: RemoteNode): RpcStreamHandler
  onRejected(reason: string): void
}

/** The server side of a newly opened stream. */
export class ServerHandshake implements RpcStreamHandler {
  readonly #options: AcceptOptions
  readonly #timer: Timer
  #inner: RpcStreamHandler | undefined
  #isRejected = false

  constructor(options: AcceptOptions) {
    this.#options = options
    this.#timer = options.clock.after(HELLO_WITHIN_MS, () => {
      if (this.#inner === undefined) options.stream.cancel()
    })
  }

  onMessage(message: Buffer): void {
    if (this.#inner !== undefined) this.#inner.onMessage(message)
    else if (!this.#isRejected) this.#checkHello(message)
  }

  onDrain(): void {
    this.#inner?.onDrain()
  }

  onClose(error: RpcError | undefined): void {
    this.#timer.cancel()
    this.#inner?.onClose(error)
  }

  #checkHello(message: Buffer): void {
    const { self, stream } = this.#options
    this.#timer.cancel()
    const hello = helloIn(message)
    const nodeId = hello?.nodeId ?? ANY_NODE
    const rejection =
      hello === undefined
        ? denied('the stream did not begin with a handshake')
        : (rejectionOf(self, hello, { identity: stream.identity }) ??
          denied(this.#options.rejectionReason?.(remoteOf(hello))))
    if (hello === undefined || rejection !== undefined) {
      this.#reject(rejection!, nodeId)
      return
    }
    stream.send(firstFrame.encode({ hello: helloOf(self, nodeId) }))
    try {
      this.#inner = this.#options.accept(remoteOf(hello))
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      stream.cancel()
      this.#options.onRejected(error.message)
    }
  }

  #reject(reason: RpcError, nodeId: number): void {
    const { self, stream } = this.#options
    this.#isRejected = true
    stream.send(firstFrame.encode({ hello: helloOf(self, nodeId, reason) }))
    stream.end()
    this.#options.onRejected(reason.message)
  }
}

/** Every request has the hello as its first field, so this also reads the hello of a call. */
export function helloIn(message: Buffer): Hello | undefined {
  try {
    return firstFrame.decode(message).hello ?? undefined
  } catch {
    return undefined
  }
}

function closedBeforeHello(stream: RpcStream | undefined): RpcError {
  return new RpcError(
    'unavailable',
    `${stream?.remote ?? ''} closed the stream before the handshake`,
    { linkCause: 'reset' },
  )
}
