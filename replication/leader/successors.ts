/**
 * The followers to which the controller is about to move a partition's leadership.
 *
 * Invariant: from the announcement of a successor until the leader epoch ends, the leader
 * acknowledges no record that the successor lacks. An announcement lapses earlier only if the
 * successor leaves the ISR, or if the controller has evidently abandoned the handover.
 */

import { LEASE_GRACE_MS } from '../../base/timings.ts'
import type { ReplicaDeps } from '../role.ts'
import type { Leader } from './leader.ts'

/** The time that the controller has after its last announcement to write the leader change. */
const DECISION_MS = 5000

interface Announcement {
  readonly leaderEpoch: number
  /** The records below this offset may have been acknowledged before they were replicated. */
  readonly endOffset: number
  readonly untilMs: number
}

interface Ends {
  readonly highWatermark: number
  readonly logEndOffset: number
}

export class Successors {
  readonly #deps: Pick<ReplicaDeps, 'clock' | 'leaseMs'>
  /** The announcements by node ID, or undefined while there are none. */
  #announced: Map<number, Announcement> | undefined

  constructor(deps: Pick<ReplicaDeps, 'clock' | 'leaseMs'>) {
    this.#deps = deps
  }

  /** Adds or renews an announcement. Returns true if the node has every acknowledged record. */
  announce(nodeId: number, leader: Leader, ends: Ends): boolean {
    this.#forgetLapsed(leader)
    if (!leader.isr.counts(nodeId)) return false
    const { clock, leaseMs } = this.#deps
    this.#announced ??= new Map()
    const endOffset = this.#announced.get(nodeId)?.endOffset ?? ends.logEndOffset
    // A leader that never learns of the change accepts writes until its lease has long expired.
    const untilMs = clock.monotonicMs() + DECISION_MS + leaseMs() + LEASE_GRACE_MS
    this.#announced.set(nodeId, { leaderEpoch: leader.epoch, endOffset, untilMs })
    // Mutation test: hand-over-before-replicated
    return positionOf(nodeId, leader, ends) >= endOffset
  }

  /** Lowers `offset` to the position of the successor that has the fewest records. */
  limit(offset: number, leader: Leader | undefined, ends: Ends): number {
    // Mutation test: ack-during-handover
    if (this.#announced === undefined || leader === undefined) return offset
    this.#forgetLapsed(leader)
    let lowest = offset
    for (const nodeId of this.#announced?.keys() ?? []) {
      lowest = Math.min(lowest, positionOf(nodeId, leader, ends))
    }
    return lowest
  }

  #forgetLapsed({ epoch, isr }: Leader): void {
    const announced = this.#announced
    if (announced === undefined) return
    const nowMs = this.#deps.clock.monotonicMs()
    for (const [nodeId, { leaderEpoch, untilMs }] of announced) {
      if (leaderEpoch !== epoch || nowMs >= untilMs || !isr.counts(nodeId)) announced.delete(nodeId)
    }
    if (announced.size === 0) this.#announced = undefined
  }
}

/** An in-sync follower has the committed records even if it has not reported in this epoch. */
function positionOf(nodeId: number, leader: Leader, { highWatermark }: Ends): number {
  return Math.max(highWatermark, leader.remote(nodeId)?.position ?? -1)
}
