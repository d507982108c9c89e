/**
 * Discovers node addresses for a node that is new to a cluster. It knows only the voters in its
 * settings, and the leader may no longer be one of them. It therefore asks the nodes that it can
 * reach for all addresses, until its own metadata image has them.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import { RpcError } from '../../base/rpc.ts'
import { ProtocolError, statusRequest, statusResponse } from '../../proto/codecs.ts'
import { CLUSTER_STATUS } from '../../proto/methods.ts'
import { helloOf, type SelfIdentity } from './hello.ts'
import type { PeerAddress } from './link.ts'
import type { Peers } from './peers.ts'

export interface AddressDiscoveryDeps {
  readonly clock: Clock
  readonly self: SelfIdentity
  readonly peers: Pick<Peers, 'peer' | 'states'>
  /** Whether this node has no metadata image yet. */
  isNew(): boolean
  onDiscovered(addresses: ReadonlyMap<number, PeerAddress>): void
}

/** The delay before each round of questions. In a new cluster, the node has an image by then. */
const ASK_AFTER_MS = 500
const RESPOND_WITHIN_MS = 500

export class AddressDiscovery {
  readonly #deps: AddressDiscoveryDeps
  #timer: Timer | undefined

  constructor(deps: AddressDiscoveryDeps) {
    this.#deps = deps
    this.#askLater()
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #askLater(): void {
    this.#timer = this.#deps.clock.after(ASK_AFTER_MS, () => {
      if (!this.#deps.isNew()) return
      this.#askLater()
      for (const { nodeId, isUp } of this.#deps.peers.states()) if (isUp) void this.#ask(nodeId)
    })
  }

  async #ask(nodeId: number): Promise<void> {
    const { self, peers, isNew, onDiscovered } = this.#deps
    const request = statusRequest.encode({ hello: helloOf(self, nodeId), wantsNodes: true })
    try {
      const response = await peers.peer(nodeId).call(CLUSTER_STATUS, request, RESPOND_WITHIN_MS)
      const { nodes } = statusResponse.decode(response)
      if (this.#timer === undefined || !isNew() || nodes.length === 0) return
      onDiscovered(new Map(nodes.map(({ id, host, port }) => [id, { host, port }])))
    } catch (error) {
      if (!(error instanceof RpcError) && !(error instanceof ProtocolError)) throw error
    }
  }
}
