/**
 * The transport from a follower to its leader: one stream per pair. The follower opens it, because
 * only a gRPC client can widen its flow-control window.
 *
 * Messages arrive in order and exactly once, or the stream breaks and both ends are notified. The
 * peer is not guaranteed to remain the same process, so each subscription carries its epoch.
 */
import type { RpcPeer, RpcStream, RpcStreamHandler } from '../../base/rpc.ts'

export const REPLICATION_METHOD = 'replication/fetch'

export interface ReplicaTransport {
  /**
   * Opens a stream to the leader, or returns undefined if the leader's address is unknown. If the
   * leader is down, a stream is returned and then closed.
   */
  open(leaderId: number, handler: RpcStreamHandler): RpcStream | undefined
}

/** A transport over any Rpc: gRPC in production, or the simulated one in tests. */
export class RpcReplicaTransport implements ReplicaTransport {
  readonly #peerOf: (nodeId: number) => RpcPeer | undefined

  constructor(peerOf: (nodeId: number) => RpcPeer | undefined) {
    this.#peerOf = peerOf
  }

  open(leaderId: number, handler: RpcStreamHandler): RpcStream | undefined {
    return this.#peerOf(leaderId)?.stream(REPLICATION_METHOD, handler)
  }
}
