/**
 * A replica's state as the leader of one epoch: its followers, the ISR and the high watermark. A
 * replica's position is the offset up to which it has acknowledged the log.
 *
 * Invariants: the high watermark is at most the position of every member of the maximal ISR, and a
 * position is used only after that follower's log was checked for divergence in this epoch. The
 * high watermark does not advance while the ISR is below min.insync.replicas (KIP-966), so that the
 * eligible leader replicas (ELR) have all committed records.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { DISCONNECTED_MAX_MS } from '../../base/timings.ts'
import type { ReplicationProbe } from '../probe.ts'
import type { Subscribe } from '../stream/messages.ts'
import { Isr, type IsrMember, type IsrPort, type IsrVerdict } from './isr.ts'
import { type Feed, RemoteReplica } from './remote-replica.ts'

/** Delay before the next ISR proposal after one was rejected or lost. */
const PROPOSE_AGAIN_MS = 200

/**
 * Disconnected followers are removed early only if the ISR keeps at least this many members: the
 * leader and one follower.
 */
const TWO = 2
/** The longest that writes wait for a follower that is about to join the ISR. */
const JOINING_LAG_MS_MAX = 1000

export interface LeaderDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: ReplicationProbe
  readonly isr: IsrPort
  readonly lagMaxMs: () => number
  /** Whether the node may join an ISR: it is registered, not fenced and not shutting down. */
  isEligible(nodeId: number): boolean
  /** Whether the controller has demoted the node. */
  isDemoted(nodeId: number): boolean
  /** The node's rack, if consumers may be sent to it. */
  rackOf(nodeId: number): string | undefined
}

/** The partition that this leader belongs to. */
export interface Led {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** The number of in-sync replicas that acks=all requires. */
  readonly minIsr: number
  /** See `Handover.isPending`. */
  isHandoverPending(): boolean
  /** Called when the ISR changes, so that the high watermark can advance. */
  wake(): void
  /** Called when a follower's position changes. */
  onProgress(): void
  /** Requests periodic calls to `Leader.watch`. */
  onWatch(): void
}

export interface LeaderTerm {
  readonly nodeId: number
  readonly epoch: number
  /** The log end offset when the epoch began. */
  readonly startOffset: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly partitionEpoch: number
}

export class Leader {
  readonly epoch: number
  readonly startOffset: number
  /** The monotonic time at which the epoch began on this node. */
  readonly sinceMs: number
  readonly isr: Isr
  /** The ISR was below the minimum at the end of the last turn. */
  isUnderMin = false
  readonly #nodeId: number
  readonly #led: Led
  readonly #deps: LeaderDeps
  #remotes: readonly RemoteReplica[]
  #isOver = false
  /** The earliest monotonic time for the next proposal or retry. */
  #proposeAtMs = 0
  /** An AlterPartition request is in flight. */
  #isAltering = false
  #isWatched = false
  /** The high watermark was last held back by a follower outside the ISR. */
  #awaitsJoining = false
  #leavers: { readonly nodeId: number; readonly tell: () => void }[] = []

  constructor(term: LeaderTerm, led: Led, deps: LeaderDeps) {
    assert(term.isr.includes(term.nodeId), 'a leader is in its ISR')
    assert(term.replicas.includes(term.nodeId), 'a leader is a replica')
    assert(term.epoch >= 0 && term.startOffset >= 0, 'the epoch and start offset are valid')
    this.epoch = term.epoch
    this.startOffset = term.startOffset
    this.sinceMs = deps.clock.monotonicMs()
    this.isr = new Isr(term.isr, term.partitionEpoch)
    this.#nodeId = term.nodeId
    this.#led = led
    this.#deps = deps
    this.#remotes = this.#remotesOf(term.replicas, [])
    this.#watchIfNeeded()
  }

  get remotes(): readonly RemoteReplica[] {
    return this.#remotes
  }

  remote(nodeId: number): RemoteReplica | undefined {
    for (const remote of this.#remotes) if (remote.nodeId === nodeId) return remote
    return undefined
  }

  /** Whether every follower in the maximal ISR is connected. */
  get isFollowed(): boolean {
    return this.#remotes.every(({ nodeId, feed }) => feed !== undefined || !this.isr.counts(nodeId))
  }

  /** Applies new replicas or a new ISR from the metadata image, within the same leader epoch. */
  update(
    replicas: readonly number[],
    isr: readonly number[],
    partitionEpoch: number,
    endError: number,
  ): void {
    assert(!this.#isOver, 'the term has not ended')
    const before = this.#remotes
    this.#remotes = this.#remotesOf(replicas, before)
    for (const remote of before) {
      if (!this.#remotes.includes(remote)) remote.feed?.end(endError)
    }
    if (this.isr.decided(isr, partitionEpoch)) this.#proposeAtMs = 0
    this.#notifyLeavers()
    this.#watchIfNeeded()
    this.#led.wake()
  }

  #remotesOf(
    replicas: readonly number[],
    known: readonly RemoteReplica[],
  ): readonly RemoteReplica[] {
    const nowMs = this.#deps.clock.monotonicMs()
    return replicas
      .filter((nodeId) => nodeId !== this.#nodeId)
      .map(
        (nodeId) =>
          known.find((remote) => remote.nodeId === nodeId) ?? new RemoteReplica(nodeId, nowMs),
      )
  }

  /** Computes the high watermark. `ownPosition` is the leader's own position. */
  watermark(ownPosition: number, minIsr: number, current: number): number {
    assert(minIsr >= 1, 'min.insync.replicas is at least 1')
    // Mutation test: ignore-min-isr
    if (this.isr.committed.length < minIsr) return current
    let lowest = ownPosition
    for (const remote of this.#remotes) {
      // Mutation test: watermark-ignores-followers
      if (remote.position < lowest && this.isr.counts(remote.nodeId)) lowest = remote.position
    }
    const inSync = lowest
    for (const remote of this.#remotes) {
      if (remote.position < lowest && this.#isJoining(remote)) lowest = remote.position
    }
    this.#awaitsJoining = lowest < inSync
    return Math.max(current, lowest)
  }

  /**
   * Whether a follower outside the ISR keeps up and lacks only the high watermark, which then waits
   * for it. A distant follower would never reach one that nearer ones advance (KAFKA-4485).
   */
  #isJoining(remote: RemoteReplica): boolean {
    if (!this.#isCandidate(remote)) return false
    const { clock, lagMaxMs } = this.#deps
    return remote.keepsUp(clock.monotonicMs(), Math.min(lagMaxMs(), JOINING_LAG_MS_MAX))
  }

  /** Called at the end of a turn in which the log may have grown. */
  onWritten(): void {
    const endOffset = this.#led.logEndOffset
    for (const remote of this.#remotes) {
      if (remote.isAtEnd && remote.position < endOffset) {
        remote.fallBehind(endOffset, this.#deps.clock.monotonicMs())
        this.#watchIfNeeded()
      }
      remote.feed?.onWritten()
    }
  }

  onWatermark(): void {
    for (const remote of this.#remotes) remote.feed?.onWatermark()
  }

  /** Attaches a follower whose log has passed the divergence check. */
  attach(remote: RemoteReplica, feed: Feed, subscribe: Subscribe, brokerEpoch: number): void {
    assert(subscribe.leaderEpoch === this.epoch, 'a subscription is for this epoch')
    remote.feed?.end(0)
    remote.attach(feed, brokerEpoch)
    remote.hasConsumers = this.#deps.rackOf(remote.nodeId) !== undefined
    this.onPosition(
      remote,
      Math.min(subscribe.position, subscribe.fetchOffset),
      subscribe.logStartOffset,
    )
  }

  detach(remote: RemoteReplica, feed: Feed, isFailed: boolean): void {
    if (remote.feed !== feed) return
    remote.detach(this.#deps.clock.monotonicMs())
    remote.isFailed = isFailed
    if (this.#isOver) return
    if (isFailed) this.#propose(this.#deps.clock.monotonicMs())
    this.#watchIfNeeded()
  }

  /**
   * Removes a follower from the ISR because it is about to drop records. Calls `tell` once the
   * follower is in neither the committed nor a proposed ISR. The follower cannot rejoin until it
   * subscribes again.
   */
  leave(nodeId: number, tell: () => void): void {
    const remote = this.remote(nodeId)
    if (remote !== undefined) {
      remote.feed?.end(0)
      remote.isFailed = true
      this.#propose(this.#deps.clock.monotonicMs())
      this.#watchIfNeeded()
    }
    this.#leavers.push({ nodeId, tell })
    this.#notifyLeavers()
  }

  #notifyLeavers(): void {
    if (this.#leavers.length === 0) return
    const gone = this.#leavers.filter(({ nodeId }) => !this.isr.counts(nodeId))
    this.#leavers = this.#leavers.filter((one) => !gone.includes(one))
    for (const { tell } of gone) tell()
  }

  onPosition(remote: RemoteReplica, position: number, logStartOffset: number): void {
    assert(this.#remotes.includes(remote), 'the follower is a current replica')
    const nowMs = this.#deps.clock.monotonicMs()
    remote.onPosition(position, logStartOffset, this.#led.logEndOffset, nowMs)
    this.#led.onProgress()
    if (!this.isr.counts(remote.nodeId)) {
      if (this.#mayJoin(remote)) this.#propose(nowMs)
      this.#watchIfNeeded()
    }
  }

  /**
   * Returns the ID of the in-sync follower with the highest position among those that satisfy
   * `isNear` and have `fetchOffset`, or -1 if there is none.
   */
  furthestOf(isNear: (nodeId: number) => boolean, fetchOffset: number): number {
    let best: RemoteReplica | undefined
    for (const remote of this.#remotes) {
      const { nodeId, position, logStartOffset } = remote
      if (remote.feed === undefined || !isNear(nodeId)) continue
      if (!this.isr.committed.includes(nodeId)) continue
      if (position < fetchOffset || logStartOffset > fetchOffset) continue
      if (best === undefined || position > best.position) best = remote
    }
    if (best !== undefined) best.hasConsumers = true
    return best?.nodeId ?? -1
  }

  /** The lowest log start offset in the maximal ISR, which DeleteRecords waits for (KIP-107). */
  lowWatermark(ownLogStart: number): number {
    let lowest = ownLogStart
    for (const remote of this.#remotes) {
      if (this.isr.counts(remote.nodeId)) lowest = Math.min(lowest, remote.logStartOffset)
    }
    return lowest
  }

  #mayJoin(remote: RemoteReplica): boolean {
    return (
      // Mutation test: early-isr-join
      remote.position >= this.#led.highWatermark && this.#isCandidate(remote)
    )
  }

  #isCandidate(remote: RemoteReplica): boolean {
    // Mutation test: join-before-replicas-return
    if (this.#led.isHandoverPending()) return false
    return (
      remote.feed !== undefined &&
      !remote.isFailed &&
      remote.brokerEpoch >= 0 &&
      remote.position >= this.startOffset &&
      // Deleted records must not reappear if this replica becomes the leader.
      remote.logStartOffset >= this.#led.logStartOffset &&
      this.#deps.isEligible(remote.nodeId) &&
      (!this.#deps.isDemoted(remote.nodeId) || this.#needsDemoted())
    )
  }

  /**
   * Whether acks=all needs another member, now or once the nodes that are shutting down stop. A
   * demoted member that is not connected may be unable to reach this node, so it does not count.
   */
  #needsDemoted(): boolean {
    const isCutOff = (id: number) =>
      id !== this.#nodeId && this.#deps.isDemoted(id) && !this.remote(id)?.feed
    const useful = this.isr.committed.filter((id) => this.#deps.isEligible(id) && !isCutOff(id))
    return useful.length < this.#led.minIsr
  }

  #watchIfNeeded(): void {
    if (this.#isWatched || this.#remotes.length === 0 || this.#isOver) return
    if (!this.#needsWatch()) return
    this.#isWatched = true
    this.#led.onWatch()
  }

  #needsWatch(): boolean {
    if (!this.isr.canPropose) return true
    for (const remote of this.#remotes) {
      const isMember = this.isr.counts(remote.nodeId)
      if (isMember ? !remote.isAtEnd : remote.feed !== undefined) return true
    }
    return false
  }

  /** Shrinks or expands the ISR as needed. Called periodically for as long as it returns true. */
  watch(nowMs: number): boolean {
    if (this.#isOver) return false
    // A follower for which the high watermark waits may have stopped or disconnected.
    if (this.#awaitsJoining) this.#led.wake()
    this.#resendLogStart()
    this.#propose(nowMs)
    this.#isWatched = this.#needsWatch()
    return this.#isWatched
  }

  /**
   * Resends the log start offset to followers outside the ISR whose own is lower, because they
   * cannot join the ISR until they have reached the leader's.
   */
  #resendLogStart(): void {
    for (const remote of this.#remotes) {
      if (this.isr.counts(remote.nodeId)) continue
      if (remote.logStartOffset < this.#led.logStartOffset) remote.feed?.onWatermark()
    }
  }

  #propose(nowMs: number): void {
    if (this.#isOver || this.#isAltering || nowMs < this.#proposeAtMs) return
    if (this.isr.canPropose) {
      const wanted = this.#wanted(nowMs)
      if (wanted === undefined) return
      this.isr.propose(wanted)
      // Producers now wait for the new members, so their records go first.
      for (const remote of this.#remotes) remote.feed?.onWritten()
    }
    this.#ask(this.isr.proposed!)
  }

  /** The ISR to propose, or undefined if no change is needed. */
  #wanted(nowMs: number): readonly number[] | undefined {
    const lagMaxMs = this.#deps.lagMaxMs()
    const { committed } = this.isr
    const inSync = committed.filter((nodeId) => {
      const remote = this.remote(nodeId)
      return nodeId === this.#nodeId || (remote?.isOutOfSync(nowMs, lagMaxMs) ?? true) === false
    })
    const kept = this.#withoutDisconnected(inSync, nowMs)
    const joining = this.#remotes
      .filter((remote) => !committed.includes(remote.nodeId) && this.#mayJoin(remote))
      .map(({ nodeId }) => nodeId)
    assert(kept.includes(this.#nodeId), 'a leader stays in its ISR')
    if (kept.length === committed.length && joining.length === 0) return undefined
    const { logger, probe } = this.#deps
    if (kept.length < committed.length) probe.isrShrinks++
    if (joining.length > 0) probe.isrExpansions++
    const wanted = [...kept, ...joining]
    logger.debug('Proposing an ISR change', {
      event: 'isr.change_proposed',
      topic: this.#led.topic,
      partition: this.#led.index,
      leaderEpoch: this.epoch,
      isr: committed,
      wanted,
      highWatermark: this.#led.highWatermark,
      endOffset: this.#led.logEndOffset,
    })
    return wanted
  }

  /** Removes disconnected members if writes are waiting for them and enough others remain. */
  #withoutDisconnected(inSync: readonly number[], nowMs: number): readonly number[] {
    const { highWatermark, logEndOffset, minIsr } = this.#led
    if (highWatermark === logEndOffset) return inSync
    const present = inSync.filter((nodeId) => {
      return this.remote(nodeId)?.isDisconnected(nowMs, DISCONNECTED_MAX_MS) !== true
    })
    return present.length >= Math.max(TWO, minIsr) ? present : inSync
  }

  #ask(isr: readonly number[]): void {
    assert(!this.#isAltering, 'one AlterPartition request at a time')
    assert(isr.includes(this.#nodeId), 'a proposed ISR includes the leader')
    this.#isAltering = true
    const { partitionEpoch, committed } = this.isr
    const asked = this.#deps.isr.alterPartition({
      topicId: this.#led.topicId,
      index: this.#led.index,
      leaderEpoch: this.epoch,
      partitionEpoch,
      isr: isr.map((nodeId) => this.#memberOf(nodeId)),
      leaving: committed.filter((nodeId) => !isr.includes(nodeId)),
    })
    // `alterPartition` never rejects.
    void asked.then((verdict) => {
      this.#isAltering = false
      if (!this.#isOver) this.#onVerdict(verdict, partitionEpoch)
    })
  }

  #memberOf(nodeId: number): IsrMember {
    return { nodeId, brokerEpoch: this.remote(nodeId)?.brokerEpoch ?? -1 }
  }

  #onVerdict(verdict: IsrVerdict, askedAt: number): void {
    const { error } = verdict
    if (error === 0) {
      assert(
        verdict.leaderEpoch <= this.epoch || verdict.partitionEpoch > askedAt,
        'epochs increase',
      )
      // Ignore a result for a later leader epoch; the metadata image will deliver it.
      if (verdict.leaderEpoch === this.epoch) {
        this.isr.decided(verdict.isr, verdict.partitionEpoch)
        this.#notifyLeavers()
      }
      this.#led.wake()
      this.#watchIfNeeded()
      return
    }
    this.#proposeAtMs = this.#deps.clock.monotonicMs() + PROPOSE_AGAIN_MS
    const next = this.isr.refused(error)
    if (next === 'image') this.#proposeAtMs = Number.POSITIVE_INFINITY
    if (next === 'dropped') {
      this.#notifyLeavers()
      this.#led.wake()
    }
    this.#watchIfNeeded()
  }

  /** Ends the term because a new epoch begins or the replica is closed. */
  end(error: number): void {
    this.#isOver = true
    for (const remote of this.#remotes) remote.feed?.end(error)
  }
}
