/**
 * Discovers node addresses for a node that is new to a cluster. It knows only the voters in its
 * settings, and the leader may no longer be one of them. It therefore asks the nodes that it can
 * reach for all addresses, until its own metadata image has them.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import type { PeerAddress } from './link.ts'
import { askStatus, type StatusDeps } from './status.ts'

export interface AddressDiscoveryDeps extends StatusDeps {
  readonly clock: Clock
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
    const { isNew, onDiscovered } = this.#deps
    const status = await askStatus(this.#deps, nodeId, { wantsNodes: true }, RESPOND_WITHIN_MS)
    if (this.#timer === undefined || !isNew() || !status?.nodes.length) return
    onDiscovered(new Map(status.nodes.map(({ id, host, port }) => [id, { host, port }])))
  }
}
