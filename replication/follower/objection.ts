/**
 * The leader objection (docs/internals/decisions/0011) keeps a follower from truncating committed
 * records because its leader has lost them to a corrupt disk or a restored backup.
 *
 * 1. Instead of truncating, the follower objects to the leader of this epoch (`Objection`).
 * 2. Its node sends the objection to the controller until there is a decision (`ObjectionQueue`).
 * 3. The controller decides in kafka/metadata/partitions/leader-objections.ts.
 *
 * The decision needs the metadata image, so it cannot be in this folder. It has three outcomes:
 * - NONE: the follower is known to have all committed records, so the leader is removed and the
 *   epoch ends.
 * - ELIGIBLE_LEADERS_NOT_AVAILABLE: a replica with all committed records may still return, so the
 *   follower waits.
 * - ELECTION_NOT_NEEDED: the leader stays. The follower copies the records into quarantine next to
 *   its log, and then truncates them.
 *
 * Invariants: no readable committed record is truncated until a copy of it is durable. The follower
 * does not subscribe until the controller has decided, so if it is in the ISR, the leader cannot
 * commit new records in the meantime.
 */

import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock } from '../../base/clock.ts'
import { isDamage, messageOf, StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import {
  ELECTION_NOT_NEEDED,
  FENCED_LEADER_EPOCH,
  NONE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { ControllerQueue, type FinishedRound } from '../controller-queue.ts'
import type { Replica, ReplicaDeps } from '../role.ts'

/** Delay between attempts to copy the records. */
const COPY_RETRY_MS = 5000
/**
 * After this many attempts that failed to read the log, the copy takes what can be read. The leader
 * lacks these records, so no repair will ever replace them.
 */
const READ_FAILURES_MAX = 6

export class Objection {
  readonly #owner: Replica
  readonly #deps: ReplicaDeps
  /** The leader epoch in which the controller rejected the objection and kept the leader. */
  #rejectedEpoch = -1
  #isCopying = false
  #readFailures = 0
  /** The earliest monotonic time for the next attempt to copy. */
  #copyAtMs = Number.NEGATIVE_INFINITY

  constructor(owner: Replica, deps: ReplicaDeps) {
    this.#owner = owner
    this.#deps = deps
  }

  /**
   * Resolves with true if the committed records from `offset` on may be truncated now. This needs a
   * decision by the controller, so it stays pending while the cluster has no controller.
   */
  async allowsCut(offset: number): Promise<boolean> {
    const { leaderEpoch } = this.#owner
    assert(this.#owner.state !== 'leading', 'a leader must not truncate its log')
    if (this.#rejectedEpoch !== leaderEpoch && !(await this.#isRejected(offset))) return false
    return this.#stillFollows(leaderEpoch) && this.quarantine(offset)
  }

  /** Resolves with true once the records from `offset` on have a durable copy. */
  async quarantine(offset: number, isAtHole = false): Promise<boolean> {
    if (this.#isCopying || this.#owner.state !== 'following') return false
    this.#isCopying = true
    try {
      return await this.#copy(offset, isAtHole)
    } finally {
      this.#isCopying = false
    }
  }

  #stillFollows(leaderEpoch: number): boolean {
    const owner = this.#owner
    return leaderEpoch === owner.leaderEpoch && owner.state === 'following'
  }

  async #isRejected(offset: number): Promise<boolean> {
    const { leaderEpoch, log } = this.#owner
    if (log.integrity.has('disputed')) return false
    log.integrity.report({ kind: 'disputed' })
    this.#deps.probe.objections++
    const message =
      'The leader is missing committed records; asking the controller for another leader'
    this.#deps.logger.warn(message, { event: 'replica.objected', ...this.#fields(offset) })
    const isRejected = await this.#deps.onLeaderLacks(this.#owner)
    if (this.#owner.leaderEpoch === leaderEpoch) log.integrity.settle('disputed')
    if (isRejected) this.#rejectedEpoch = leaderEpoch
    return isRejected
  }

  async #copy(offset: number, isAtHole: boolean): Promise<boolean> {
    const { log, leaderEpoch } = this.#owner
    const from = Math.max(offset, log.logStartOffset)
    // Mutation test: truncate-without-copy
    if (from >= log.logEndOffset) return true
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs < this.#copyAtMs) return false
    const fields = { ...this.#fields(offset), endOffset: log.logEndOffset }
    const isIncomplete = isAtHole || this.#readFailures >= READ_FAILURES_MAX
    try {
      const isWanted = () => this.#stillFollows(leaderEpoch)
      const copy = await log.work.copyToQuarantine(from, isWanted, isIncomplete)
      if (copy === undefined) return false
      this.#readFailures = 0
      log.integrity.settle('quarantine-blocked')
      this.#copyAtMs = Number.NEGATIVE_INFINITY
      this.#deps.probe.quarantineCopies++
      const message =
        'Truncating possibly acknowledged records that the leader lacks; a copy is in quarantine'
      this.#deps.logger.error(message, {
        event: 'replica.records_quarantined',
        ...fields,
        folder: copy.directory,
        ...(isIncomplete && { isIncomplete }),
      })
      return this.#stillFollows(leaderEpoch)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#copyAtMs = nowMs + COPY_RETRY_MS
      const isOwnFile = isDamage(error) && error.path.startsWith(`${log.directory}/`)
      if (isOwnFile && !isIncomplete) this.#readFailures++
      else this.#logNoSpace(fields, error)
      return false
    }
  }

  #logNoSpace(fields: object, error: StorageError): void {
    const { integrity } = this.#owner.log
    if (integrity.has('quarantine-blocked')) return
    integrity.report({ kind: 'quarantine-blocked' })
    const message =
      'Replica is offline because committed records cannot be quarantined before truncation; ' +
      'it resumes once there is free disk space'
    this.#deps.logger.error(message, {
      event: 'replica.quarantine_failed',
      ...fields,
      error: error.message,
    })
  }

  #fields(offset: number) {
    const { topic, index: partition, leaderId: leader, leaderEpoch, watermark } = this.#owner
    return { topic, partition, leader, leaderEpoch, offset, highWatermark: watermark.sure }
  }
}

const RETRY_BACKOFF_MS = 200
const RETRY_BACKOFF_MAX_MS = 5000
const WARNING_INTERVAL_MS = 60_000

/** Maps final error codes to true if the leader stays, or false if the epoch has ended. */
const LEADER_STAYS: ReadonlyMap<number, boolean> = new Map([
  [ELECTION_NOT_NEEDED, true],
  [NONE, false],
  [FENCED_LEADER_EPOCH, false],
  [UNKNOWN_TOPIC_ID, false],
  [UNKNOWN_TOPIC_OR_PARTITION, false],
])

export interface ObjectionRequest {
  readonly topicId: string
  readonly partitionIndex: number
  readonly leaderEpoch: number
}

export interface ObjectionQueueDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** The controller accepts objections only from a registered broker. */
  isRegistered(): boolean
  /** Sends an ObjectToLeader request to the controller. */
  send(request: ObjectionRequest): Promise<{ readonly errorCode: number }>
}

/** The objections of all followers on one node. They are retried until the controller decides. */
export class ObjectionQueue {
  readonly #deps: ObjectionQueueDeps
  readonly #queue: ControllerQueue<ObjectionRequest, boolean>
  readonly #backoff = new Backoff(RETRY_BACKOFF_MS, RETRY_BACKOFF_MAX_MS)
  #warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: ObjectionQueueDeps) {
    this.#deps = deps
    this.#queue = new ControllerQueue({
      clock: deps.clock,
      send: (objections) => Promise.all(objections.map((one) => this.#send(one))),
      keyOf: (request) => `${request.topicId}/${request.partitionIndex}`,
      dropped: false,
      afterRound: (round) => this.#afterRound(round),
    })
  }

  /** Resolves to true if the controller has no better leader, or false if the epoch has ended. */
  object(follower: {
    readonly topicId: string
    readonly index: number
    readonly leaderEpoch: number
  }): Promise<boolean> {
    const { topicId, index: partitionIndex, leaderEpoch } = follower
    assert(leaderEpoch >= 0, 'a follower that objects must know the leader epoch')
    this.#backoff.reset()
    return this.#queue.add({ topicId, partitionIndex, leaderEpoch })
  }

  close(): void {
    this.#queue.close()
  }

  /** Returns undefined if the controller has not decided yet. */
  async #send(request: ObjectionRequest): Promise<boolean | undefined> {
    if (!this.#deps.isRegistered()) return undefined
    try {
      const { errorCode } = await this.#deps.send(request)
      return LEADER_STAYS.get(errorCode)
    } catch (error) {
      this.#deps.logger.debug('Failed to report an unreachable leader to the controller', {
        event: 'replica.objection_failed',
        topicId: request.topicId,
        partition: request.partitionIndex,
        error: messageOf(error),
      })
      return undefined
    }
  }

  #afterRound({ hasNewReports, pendingCount }: FinishedRound): number {
    if (hasNewReports || pendingCount === 0) return 0
    const { clock, logger } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#warnedAtMs >= WARNING_INTERVAL_MS) {
      this.#warnedAtMs = nowMs
      const message =
        'Replicas whose leaders are missing committed records are waiting for a controller, or ' +
        'for an offline node that has the records'
      logger.warn(message, { event: 'replica.objections_pending', replicas: pendingCount })
    }
    return this.#backoff.next()
  }
}
