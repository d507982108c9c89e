/**
 * Follows the rebalances of a classic group, while its holder continues to fetch and commit.
 *
 * Invariant: a partition is released before another member can receive it, and a partition that
 * another member may have owned in the meantime is reported as lost before it is taken again.
 */

import type { Assigned } from '../assignor.ts'
import type { Cluster } from '../cluster.ts'
import { GroupMember, type GroupOptions } from '../group-member.ts'
import { persist } from '../retry.ts'
import type { Lease } from './lease.ts'
import {
  type Holder,
  isAmong,
  type MemberIdentity,
  type Membership,
  type MembershipOptions,
} from './membership.ts'
import type { Commit, CommittedPosition } from './offsets.ts'

export interface ClassicOptions
  extends Omit<GroupOptions, 'onChange' | 'onLease'>,
    Pick<MembershipOptions, 'onOutage'> {
  /** Called with each generation's assignment, before the holder learns of it. */
  readonly onJoined?: (assigned: readonly Assigned[]) => void
  /** Called when the member has no more rebalance to follow. */
  readonly onSettled?: () => void
}

export class ClassicMembership implements Membership {
  readonly protocol = 'classic'
  readonly member: GroupMember
  readonly #cluster: Cluster
  readonly #options: ClassicOptions
  readonly #holder: Holder
  #assignment: readonly Assigned[] = []
  /** The member's loss count when the holder last learned of a loss. */
  #lossCount = 0
  #isFollowing = true
  #isStopped = false

  constructor(cluster: Cluster, options: ClassicOptions, holder: Holder) {
    this.#cluster = cluster
    this.#options = options
    this.#holder = holder
    this.member = new GroupMember(cluster, {
      ...options,
      onChange: () => this.#follow(),
      onLease: (isHeld) => holder.onLease(isHeld),
    })
  }

  get lease(): Lease {
    return this.member.lease
  }

  get heartbeatMs(): number {
    return this.member.heartbeatMs
  }

  get assignment(): readonly Assigned[] {
    return this.#assignment
  }

  get identity(): MemberIdentity | undefined {
    return this.#isLost ? undefined : this.member.identity
  }

  get #isLost(): boolean {
    return this.#lossCount !== this.member.lossCount
  }

  get isRebalancing(): boolean {
    return this.#isFollowing
  }

  start(): Promise<void> {
    return this.#joinAll()
  }

  committed(places: readonly Assigned[]): Promise<CommittedPosition[]> {
    return this.member.committed(places)
  }

  commit(positions: readonly Commit[]): Promise<boolean> {
    return this.member.commit(positions, this.#lossCount)
  }

  checkPartitions(): Promise<void> {
    return this.member.checkPartitions()
  }

  stop(): void {
    this.#isStopped = true
  }

  leave(): Promise<void> {
    this.stop()
    return this.member.close()
  }

  #follow(): void {
    if (this.#isLost) this.#lose()
    if (this.#isFollowing || this.#isStopped) return
    this.#isFollowing = true
    const { onOutage } = this.#options
    persist(this.#cluster, onOutage ? Infinity : 0, () => this.#joinAll(), onOutage).catch(
      (error) => {
        if (!this.#isStopped) this.#holder.fail(error)
      },
    )
  }

  async #joinAll(): Promise<void> {
    while (this.member.mustRejoin && !this.#isStopped) await this.#join()
    this.#isFollowing = false
    this.#options.onSettled?.()
  }

  /** Joins the next generation of the group. */
  async #join(): Promise<void> {
    if (this.#isLost) this.#lose()
    if (!this.member.isCooperative) {
      const all = this.#assignment
      this.#assignment = []
      await this.#holder.release(all)
    }
    const assigned = await this.member.join()
    if (this.#isLost) this.#lose()
    const before = this.#assignment
    this.#assignment = assigned
    this.#options.onJoined?.(assigned)
    this.member.confirmAssignment()
    this.#holder.take(assigned.filter((one) => !isAmong(before, one)))
    const revoked = before.filter((one) => !isAmong(assigned, one))
    if (revoked.length > 0) await this.#holder.release(revoked)
  }

  #lose(): void {
    this.#lossCount = this.member.lossCount
    this.#assignment = []
    this.#holder.lose()
  }
}
