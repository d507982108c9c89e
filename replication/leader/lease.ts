/** The node's leader lease, as it applies to one partition (decision 4). */

import { LEASE_GRACE_MS } from '../../base/timings.ts'
import type { Replica, ReplicaDeps } from '../role.ts'

export class Lease {
  readonly #replica: Replica
  readonly #deps: ReplicaDeps

  constructor(replica: Replica, deps: ReplicaDeps) {
    this.#replica = replica
    this.#deps = deps
  }

  /** While the lease is held, no other node can have been elected without this node knowing. */
  get isHeld(): boolean {
    // Mutation test: lease-never-expires
    return this.#overdueMs < 0
  }

  /**
   * The lease expired more than LEASE_GRACE_MS ago, for example during a process pause or a network
   * partition. Another node may be the leader by now.
   */
  get isLongExpired(): boolean {
    return this.#overdueMs > LEASE_GRACE_MS
  }

  /** A partition with one replica needs no lease, because no other node can lead it. */
  get #overdueMs(): number {
    const { leaseUntilMs, clock } = this.#deps
    if (this.#replica.replicas.length === 1) return -1
    return clock.monotonicMs() - leaseUntilMs()
  }
}
