/**
 * Tracks former leaders that are not fenced and may not know yet that they have been replaced.
 * Until they find out or their lease expires, they keep serving consumers with their own high
 * watermark. To keep those responses from being stale, the new leader does not advance its high
 * watermark during that time, which also delays acks=all responses and reads.
 *
 * Waiting for one lease duration is enough: the wait starts when the new leader learns of the
 * election, whereas the old lease started at a heartbeat that the controller acknowledged before
 * the election.
 */
import { assert } from '../../base/assert.ts'
import { LEASE_GRACE_MS } from '../../base/timings.ts'
import type { Leadership, ReplicaDeps } from '../role.ts'

/** A placeholder node ID for the leader of an epoch that this node never saw in the metadata. */
export const UNKNOWN_LEADER = -1

/** LEASE_GRACE_MS with a 5% allowance for clock drift between nodes. */
const LEASE_GRACE_WITH_DRIFT_MS = 1.05 * LEASE_GRACE_MS

export class FormerLeaders {
  /** Maps each node ID to the monotonic time at which its lease expires. */
  readonly #untilMs = new Map<number, number>()

  /** Records that `nodeId` is no longer the leader, but may keep serving until `untilMs`. */
  add(nodeId: number, untilMs: number): void {
    assert(nodeId >= UNKNOWN_LEADER, 'the node ID is valid or UNKNOWN_LEADER')
    this.#untilMs.set(nodeId, Math.max(untilMs, this.#untilMs.get(nodeId) ?? untilMs))
  }

  /** Removes a node that has learned of the current epoch. Returns false if it was not tracked. */
  remove(nodeId: number): boolean {
    return this.#untilMs.delete(nodeId)
  }

  /**
   * Returns true if any former leader may still serve requests. Nodes for which `isServing` is
   * false are dropped, because the lease of a fenced broker has already expired.
   */
  mayServe(nowMs: number, isServing: (nodeId: number) => boolean): boolean {
    for (const [nodeId, untilMs] of this.#untilMs) {
      const isGone = nodeId !== UNKNOWN_LEADER && !isServing(nodeId)
      if (isGone || untilMs <= nowMs) this.#untilMs.delete(nodeId)
    }
    return this.#untilMs.size > 0
  }
}

type WatermarkDelayDeps = Pick<ReplicaDeps, 'clock' | 'leaseMs' | 'isServing'>

/**
 * Decides whether a leader must delay its high watermark, and whether deleted records may still
 * be readable on a former leader. Allocates nothing if no other node has led.
 */
export class WatermarkDelay {
  readonly #nodeId: number
  readonly #deps: WatermarkDelayDeps
  #predecessors: FormerLeaders | undefined
  /** Former leaders that may still serve deleted records, and until when. */
  #sources: FormerLeaders | undefined
  /**
   * The monotonic time until which a leader from before this process started may still serve
   * deleted records.
   */
  #earlierLeadersUntilMs = Number.NEGATIVE_INFINITY
  /** The latest epoch recorded by `passOver`, provided that no epoch before it was missed. */
  #passedOver = -1

  constructor(nodeId: number, deps: WatermarkDelayDeps) {
    this.#nodeId = nodeId
    this.#deps = deps
  }

  /** The result of the last `check`. */
  get isOn(): boolean {
    return this.#predecessors !== undefined
  }

  /**
   * Records the leader of an epoch in which this replica had no role, because the epoch has already
   * ended or was meant for an earlier process of this node.
   */
  passOver(leaderId: number, epoch: number, knownEpoch: number): void {
    assert(epoch >= 0, 'the leader epoch is not negative')
    if (epoch <= knownEpoch) return
    if (leaderId >= 0 && leaderId !== this.#nodeId) this.#add(leaderId)
    if (epoch === Math.max(knownEpoch, this.#passedOver) + 1) this.#passedOver = epoch
  }

  /** Records the outgoing leader when `newEpoch` begins. Epochs in between may have been missed. */
  note(leaderId: number, leaderEpoch: number, newEpoch: number): void {
    assert(newEpoch > leaderEpoch, 'leader epochs increase')
    const wasOther = leaderId >= 0 && leaderId !== this.#nodeId
    const isSkipped = newEpoch > Math.max(leaderEpoch, this.#passedOver) + 1
    if (wasOther) this.#add(leaderId)
    if (isSkipped) this.#add(UNKNOWN_LEADER)
  }

  #add(nodeId: number): void {
    const { leaseMs, clock } = this.#deps
    const untilMs = clock.monotonicMs() + leaseMs()
    this.#predecessors ??= new FormerLeaders()
    this.#predecessors.add(nodeId, untilMs)
    this.#sources ??= new FormerLeaders()
    this.#sources.add(nodeId, untilMs + LEASE_GRACE_WITH_DRIFT_MS)
  }

  /** Called when this process first learns of the partition. */
  begin({ leaderEpoch, replicas }: Pick<Leadership, 'leaderEpoch' | 'replicas'>): void {
    const { leaseMs, clock } = this.#deps
    if (leaderEpoch === 0 || replicas.length === 1) return
    this.#earlierLeadersUntilMs = clock.monotonicMs() + leaseMs() + LEASE_GRACE_WITH_DRIFT_MS
  }

  /**
   * Stops tracking a former leader that now follows in the current epoch. Returns true if the node
   * was being tracked.
   */
  forget(nodeId: number): boolean {
    const wasAwaited = this.#predecessors?.remove(nodeId) === true
    return this.#sources?.remove(nodeId) === true || wasAwaited
  }

  /**
   * Whether a former leader may still serve records that were deleted here. A leader that is cut
   * off by a network partition keeps serving them for LEASE_GRACE_MS after its lease expires, even
   * if it is fenced.
   */
  get mayBeRead(): boolean {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs < this.#earlierLeadersUntilMs) return true
    if (this.#sources?.mayServe(nowMs, () => true) === true) return true
    this.#sources = undefined
    return false
  }

  /**
   * Returns true while a former leader may still serve requests. A caller that ends the delay must
   * advance the high watermark, so all others read `isOn`.
   */
  check(): boolean {
    const predecessors = this.#predecessors
    if (predecessors === undefined) return false
    const isServing = (id: number) => id !== this.#nodeId && this.#deps.isServing(id)
    if (predecessors.mayServe(this.#deps.clock.monotonicMs(), isServing)) return true
    this.#predecessors = undefined
    return false
  }
}
