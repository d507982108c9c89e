import { Backoff } from '../../base/backoff.ts'
import type { Timer } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import type { CorruptRange, PartitionLog } from '../../log/partition-log.ts'
import type { RangeCopy } from '../../log/repair/range-messages.ts'
import type { ReplicaDeps, ReplicaState } from '../role.ts'

const RETRY_MS = 100
const RETRY_MAX_MS = 5000
/**
 * Minimum interval between leadership handovers, which keeps replicas with the same corruption from
 * passing leadership back and forth.
 */
const HANDOVER_INTERVAL_MS = 20_000

export interface RepairOwner {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly log: PartitionLog
  readonly state: ReplicaState
  readonly leaderId: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** Corrupt ranges that the operator has allowed to be dropped with `skip-corrupt`. */
  readonly skippable: readonly CorruptRange[]
  /** Asks the controller to elect another in-sync replica. */
  handOver(): void
  /** As a follower: drops the log from `offset` on, and fetches it from the leader. */
  refetchFrom(offset: number): void
  /** Called after a repair has made corrupt records readable again. */
  onRepaired(): void
}

type RepairDeps = Pick<ReplicaDeps, 'clock' | 'logger' | 'probe' | 'readRange' | 'brokerIds'>

export class Repair {
  readonly #owner: RepairOwner
  readonly #nodeId: number
  readonly #deps: RepairDeps
  #backoff: Backoff | undefined
  #timer: Timer | undefined
  #isRunning = false
  #handedOverMs = Number.NEGATIVE_INFINITY
  #hasLoggedFailure = false

  constructor(owner: RepairOwner, nodeId: number, deps: RepairDeps) {
    this.#owner = owner
    this.#nodeId = nodeId
    this.#deps = deps
  }

  /** Starts an attempt soon, if the log has a suspect segment. */
  start(): void {
    if (!this.#isWanted) return
    this.#backoff = new Backoff(RETRY_MS, RETRY_MAX_MS)
    if (!this.#isRunning) this.#schedule(0)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  get #isWanted(): boolean {
    const { state, log, replicas } = this.#owner
    const isOnline = state !== 'closed' && state !== 'failed' && !log.isClosed
    return log.needsRepair && isOnline && replicas.length > 0
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#deps.clock.after(delayMs, () => void this.#run())
  }

  async #run(): Promise<void> {
    this.#timer = undefined
    this.#isRunning = true
    try {
      if (this.#isWanted) await this.#attempt()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#onStorageError(error)
    } finally {
      this.#isRunning = false
    }
    if (this.#isWanted) this.#schedule(this.#backoff!.next())
    else this.#hasLoggedFailure = false
  }

  async #attempt(): Promise<void> {
    const owner = this.#owner
    const { log, isr, replicas, skippable } = owner
    // Ask every broker, not only the current replicas, because a former replica keeps its log for
    // as long as the leader has a corrupt range.
    const donors = [...new Set([...replicas, ...(this.#deps.brokerIds?.() ?? [])])]
      .filter((nodeId) => nodeId !== this.#nodeId)
      .sort((a, b) => Number(isr.includes(b)) - Number(isr.includes(a)))
      .map((nodeId) => ({
        nodeId,
        isReplica: replicas.includes(nodeId),
        isLeader: nodeId === owner.leaderId,
        read: (from: number, to: number) => this.#read(nodeId, from, to, false),
      }))
    const { replacedSegments, incompatibleFrom } = await log.repair({ donors, skippable })
    this.#deps.probe.repairs += replacedSegments
    if (replacedSegments > 0) owner.onRepaired()
    if (incompatibleFrom === undefined || !this.#isWanted) return
    if (owner.state === 'leading') return this.#handOver()
    const fromOffset = log.mayHaveGaps ? log.logStartOffset : incompatibleFrom
    if ((await this.checkLeader(fromOffset)) !== 'intact') return
    if (owner.state === 'following' && log.needsRepair) owner.refetchFrom(incompatibleFrom)
  }

  /**
   * Asks the leader to verify its copy of this log from `fromOffset` on. A leader that finds
   * corruption starts its own repair, and may copy records from this replica. A leader on an older
   * release does not support the request. Its copy is treated as intact, because such a leader
   * gives up leadership when it finds corruption.
   */
  async checkLeader(fromOffset: number): Promise<'intact' | 'corrupt' | 'unknown'> {
    const { leaderId, log } = this.#owner
    if (leaderId < 0 || leaderId === this.#nodeId) return 'unknown'
    const { logEndOffset } = log
    for (let offset = fromOffset; offset < logEndOffset; ) {
      const { state, nextOffset } = await this.#read(leaderId, offset, logEndOffset, true)
      if (state === 'CORRUPT' || state === 'UNPROVEN') return 'corrupt'
      if (state === 'UNAVAILABLE' || this.#owner.leaderId !== leaderId) return 'unknown'
      if (state === 'UNSUPPORTED' || state === 'ABSENT') break
      if (nextOffset <= offset) return 'unknown'
      offset = nextOffset
    }
    return 'intact'
  }

  #read(nodeId: number, from: number, to: number, isVerifyOnly: boolean): Promise<RangeCopy> {
    const { topicId, index: partition } = this.#owner
    const request = { topicId, partition, fromOffset: from, toOffset: to, isVerifyOnly }
    return this.#deps.readRange(nodeId, request)
  }

  /**
   * Handles a repair that failed on a storage error, typically a full disk. A leader hands over, so
   * that another replica can serve the corrupt range until there is space.
   */
  #onStorageError(error: StorageError): void {
    if (!this.#isWanted) return
    if (this.#owner.state === 'leading' && this.#owner.log.corruptRanges.length > 0)
      this.#handOver()
    if (this.#hasLoggedFailure) return
    this.#hasLoggedFailure = true
    const { topic, index: partition } = this.#owner
    this.#deps.logger.warn('Failed to repair a corrupt segment; retrying', {
      event: 'replica.repair_failed',
      topic,
      partition,
      error: error.message,
    })
  }

  #handOver(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#handedOverMs < HANDOVER_INTERVAL_MS || this.#owner.isr.length < 2) return
    this.#handedOverMs = nowMs
    this.#owner.handOver()
  }
}
