/**
 * The server for requests from other nodes. Each stream starts with a hello, and later messages go
 * to the method's handler. Calls carry the hello in the request. The transport has authenticated
 * the peer as a node of this cluster, and this server checks that it is the node that the hello
 * names.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import {
  RpcError,
  type RpcIdentity,
  type RpcService,
  type RpcStream,
  type RpcStreamHandler,
} from '../../base/rpc.ts'
import { CLUSTER_PULSE } from '../../proto/methods.ts'
import type { CallRoute } from './call-route.ts'
import { helloIn, ServerHandshake } from './handshake.ts'
import { certificateMismatch, type RemoteNode, type SelfIdentity } from './hello.ts'
import { REJECTED, ThrottledWarnings } from './throttled-warnings.ts'

export interface PeerServerDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly self: SelfIdentity
  /** Called when an accepted node has opened a stream. */
  heardFrom(remote: RemoteNode): void
  /** Handles the reports on a pulse. Without it, they are ignored. */
  readonly acceptPulse?: StreamRoute
  /** Returns a reason to reject a node even though its hello is valid. */
  rejectionReason?(remote: RemoteNode): string | undefined
  /** Maximum number of open streams in total, including those that have not sent a hello yet. */
  readonly streamsMax?: number
}

/** Throws RpcError to reject the stream. */
export type StreamRoute = (remote: RemoteNode, stream: RpcStream) => RpcStreamHandler

/** Far more than a cluster of hundreds of nodes needs. */
const STREAMS_MAX = 10_000

const SILENT_HANDLER: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }

export class PeerServer implements RpcService {
  readonly #deps: PeerServerDeps
  readonly #streamRoutes = new Map<string, StreamRoute>()
  readonly #callRoutes = new Map<string, CallRoute>()
  readonly #warnings: ThrottledWarnings
  #streamCount = 0
  /** Accepted streams, with the incarnation ID of the process that opened each. */
  readonly #accepted = new Map<RpcStream, string>()

  constructor(deps: PeerServerDeps) {
    this.#deps = deps
    this.#warnings = new ThrottledWarnings(deps)
    this.routeStream(CLUSTER_PULSE, deps.acceptPulse ?? (() => SILENT_HANDLER))
  }

  routeStream(method: string, route: StreamRoute): void {
    assert(!this.#streamRoutes.has(method), 'a method must have only one handler')
    this.#streamRoutes.set(method, route)
  }

  routeCall(method: string, route: CallRoute): void {
    assert(!this.#callRoutes.has(method), 'a method must have only one handler')
    this.#callRoutes.set(method, route)
  }

  onStream(method: string, stream: RpcStream): RpcStreamHandler {
    const route = this.#streamRoutes.get(method)
    if (route === undefined) throw new RpcError('unsupported', `this node does not serve ${method}`)
    if (this.#streamCount >= (this.#deps.streamsMax ?? STREAMS_MAX))
      throw new RpcError('denied', 'too many streams')
    const { clock, self } = this.#deps
    const handshake = new ServerHandshake({
      clock,
      self,
      stream,
      rejectionReason: (remote) => this.#deps.rejectionReason?.(remote),
      accept: (remote) => {
        this.#accepted.set(stream, remote.incarnationId)
        this.#deps.heardFrom(remote)
        return route(remote, stream)
      },
      onRejected: (reason) =>
        this.#warnings.warn(reason, { ...REJECTED, reason, address: stream.remote }),
    })
    this.#streamCount++
    return {
      onMessage: (message) => handshake.onMessage(message),
      onDrain: () => handshake.onDrain(),
      onClose: (error) => {
        this.#streamCount--
        this.#accepted.delete(stream)
        handshake.onClose(error)
      },
    }
  }

  /** Closes the streams of a process that is now rejected. */
  endStreamsOf(incarnationId: string): void {
    for (const [stream, id] of [...this.#accepted]) if (id === incarnationId) stream.cancel()
  }

  onCall(
    method: string,
    request: Buffer,
    remote: string,
    identity?: RpcIdentity,
  ): Promise<Uint8Array> {
    const route = this.#callRoutes.get(method)
    if (route === undefined) {
      return Promise.reject(new RpcError('unsupported', `this node does not serve ${method}`))
    }
    const reason = identity && certificateMismatch(identity, helloIn(request)?.nodeId)
    if (reason !== undefined) {
      this.#warnings.warn(reason, { ...REJECTED, reason, address: remote })
      return Promise.reject(new RpcError('denied', reason))
    }
    return route(request, identity)
  }
}
