/**
 * The RPC interface between nodes: long-lived bidirectional streams and occasional unary calls.
 * Messages are opaque bytes. A stream preserves order, and a failure is reported to both ends.
 * Methods are named 'service/method'. It is implemented by gRPC (`proto/rpc.ts`) and by `base/sim`.
 */

/** These names are an interface: they appear in metric labels. */
export type LinkCause = 'timeout' | 'refused' | 'no-route' | 'reset' | 'dns' | 'tls' | 'rejected'

export class RpcError extends Error {
  override readonly name = 'RpcError'
  /** 'denied': the peer rejects this node or request. 'unsupported': it lacks the method. */
  readonly code:
    | 'refused'
    | 'unavailable'
    | 'timeout'
    | 'too-large'
    | 'denied'
    | 'unsupported'
    | 'cancelled'
  /** Why a link has failed, if this error ends its pulse stream. */
  readonly linkCause: LinkCause
  constructor(
    code: RpcError['code'],
    message: string,
    options?: { cause?: unknown; linkCause?: LinkCause | undefined },
  ) {
    super(message, options)
    this.code = code
    const usual = code === 'denied' ? 'rejected' : 'timeout'
    this.linkCause = code === 'refused' ? code : (options?.linkCause ?? usual)
  }
}

/** Decodes another node's rejection. */
export function denialOf(message: string, cause: unknown): RpcError {
  return new RpcError('denied', message, { linkCause: cause === 'tls' ? 'tls' : 'rejected' })
}

/** The identity of a node, as stated in its certificate. */
export interface RpcIdentity {
  readonly nodeId: number
  readonly clusterId: string
}

export interface RpcStreamHandler {
  /** On a stream that carries records, the message is valid only during the call. */
  onMessage(message: Buffer): void
  /** Called when backpressure ends, after `send` returned false. */
  onDrain(): void
  /** Called exactly once, as the last event. `error` is undefined if the stream ended cleanly. */
  onClose(error: RpcError | undefined): void
}

export interface RpcStream {
  readonly remote: string
  /**
   * The peer's authenticated identity, or undefined without TLS. On a client, it is available once
   * the first message has arrived.
   */
  readonly identity?: RpcIdentity | undefined
  /**
   * Sends a message, which must not be modified afterwards. Returns false to signal backpressure:
   * the message is still sent, but wait for `onDrain` before sending more.
   */
  send(message: Uint8Array): boolean
  end(): void
  cancel(): void
}

export interface RpcPeer {
  /** Whether the peer's host has accepted a connection, even if no handshake has finished. */
  readonly isReached?: boolean
  stream(method: string, handler: RpcStreamHandler): RpcStream
  call(method: string, request: Uint8Array, timeoutMs: number): Promise<Buffer>
  close(): void
}

export interface RpcService {
  /** Accepts a stream, or rejects it by throwing `RpcError`. */
  onStream(method: string, stream: RpcStream): RpcStreamHandler
  /** Handles a unary call. `identity` has the same meaning as `RpcStream.identity`. */
  onCall(
    method: string,
    request: Buffer,
    remote: string,
    identity?: RpcIdentity,
  ): Promise<Uint8Array>
}

export interface RpcServer {
  readonly port: number
  close(): Promise<void>
}

export interface Rpc {
  /** Starts a server. The host '' binds all IPv4 and IPv6 addresses. */
  serve(
    options: { readonly host: string; readonly port: number },
    service: RpcService,
  ): Promise<RpcServer>
  /** Returns a peer that connects lazily and reconnects automatically. */
  peer(options: { readonly host: string; readonly port: number }): RpcPeer
}
