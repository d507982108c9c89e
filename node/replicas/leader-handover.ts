/**
 * Hands leadership to a follower that has more records (see replication/leader/handover.ts). Checks
 * that the follower's log contains all of the leader's, then asks the controller to elect it.
 */

import { forEachConcurrently } from '../../base/concurrency.ts'
import { Pauses } from '../../base/pauses.ts'
import {
  ELIGIBLE_LEADERS_NOT_AVAILABLE,
  FENCED_LEADER_EPOCH,
  NONE,
} from '../../base/wire/errors.ts'
import { yieldLeadership } from '../../kafka/metadata/partitions/replica-apis.ts'
import { REPORTS_IN_FLIGHT_MAX } from '../../replication/controller-queue.ts'
import type { Replica } from '../../replication/role.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import { type LogEnd, NEWEST_EPOCH, provesUncommitted } from './log-ends.ts'
import type { ReplicaContext, ReportingDeps } from './replica-context.ts'

const RETRY_BACKOFF_MS = 100
/** How long to retry: a starting node is unfenced soon after its replicas begin to fetch. */
const RETRY_TIMEOUT_MS = 10_000

/** The leader replica that yields. */
export type YieldingReplica = Pick<Replica, 'topic' | 'topicId' | 'index' | 'leaderEpoch' | 'log'>
interface Waiting {
  isLacking: boolean
  readonly partition: YieldingReplica
  readonly leaderEpoch: number
  readonly resolve: (isDone: boolean) => void
}

type LeaderHandoverDeps = ReportingDeps & Pick<ReplicaContext, 'askLogEnds'>

export class LeaderHandover {
  readonly #deps: LeaderHandoverDeps
  /** Requests of the current event loop turn, by follower ID. */
  #waiting = new Map<number, Waiting[]>()
  readonly #pauses = new Pauses()
  #isClosed = false

  constructor(deps: LeaderHandoverDeps) {
    this.#deps = deps
  }

  /** See `ReplicaDeps.onYield`. */
  offer(partition: Replica, followerId: number, endOffset: number | undefined): Promise<boolean> {
    if (endOffset === undefined) return this.yieldTo(partition, followerId)
    return this.#yieldAt(partition, followerId, endOffset)
  }

  /**
   * Resolves to true if the leader epoch has ended, or false if this replica remains the leader.
   */
  yieldTo(partition: YieldingReplica, followerId: number): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#waiting.size === 0) this.#deps.clock.soon(() => this.#ask())
      const waiting = this.#waiting.getOrInsert(followerId, [])
      waiting.push({ partition, leaderEpoch: partition.leaderEpoch, isLacking: false, resolve })
    })
  }

  /**
   * Like `yieldTo`, for a follower whose log ends at `endOffset`, inside a hole of the leader.
   * Hands over only if the other replicas prove that no later record was committed.
   */
  async #yieldAt(partition: Replica, followerId: number, endOffset: number): Promise<boolean> {
    const { nodeId, clock } = this.#deps
    const { topicId, index, leaderEpoch, log } = partition
    const question = { topicId, partition: index, epoch: log.latestEpoch }
    const others = partition.replicas.filter((id) => id !== nodeId)
    const responses = await Promise.all(others.map((id) => this.#deps.askLogEnds(id, [question])))
    const ends = responses.flatMap((one) => one ?? []).filter(({ state }) => state === 'STORED')
    // A longer log may be able to fill the hole.
    const isLongest = ends.every((end) => end.endOffset <= endOffset)
    // A node with outdated metadata may not know that it has left the ISR.
    const current = ends.filter((end) => end.leaderEpoch === leaderEpoch)
    if (!isLongest || !provesUncommitted(current)) return false
    const untilMs = clock.monotonicMs() + RETRY_TIMEOUT_MS
    return this.#handOver({ partition, leaderEpoch, isLacking: false }, followerId, untilMs)
  }

  #ask(): void {
    const waiting = this.#waiting
    this.#waiting = new Map()
    for (const [followerId, ofOne] of waiting) void this.#askOne(followerId, ofOne)
  }

  async #askOne(followerId: number, waiting: readonly Waiting[]): Promise<void> {
    const questions = waiting.map(({ partition: { topicId, index, log } }) => {
      return {
        topicId,
        partition: index,
        epoch: log.latestEpoch < 0 ? NEWEST_EPOCH : log.latestEpoch,
      }
    })
    const ends = await this.#deps.askLogEnds(followerId, questions)
    const holding = waiting.filter((one, i) => {
      const { log } = one.partition
      const end = ends?.[i]
      one.isLacking = end !== undefined && end.highWatermark > log.logEndOffset
      const holdsAll = end !== undefined && containsAllRecords(log, end)
      if (!holdsAll) one.resolve(false)
      return holdsAll
    })
    const untilMs = this.#deps.clock.monotonicMs() + RETRY_TIMEOUT_MS
    await forEachConcurrently(holding, REPORTS_IN_FLIGHT_MAX, async (one) => {
      one.resolve(await this.#handOver(one, followerId, untilMs))
    })
  }

  async #handOver(
    { partition, leaderEpoch, isLacking }: Omit<Waiting, 'resolve'>,
    successorId: number,
    untilMs: number,
  ): Promise<boolean> {
    const { nodeId: brokerId, clock, controller, logger } = this.#deps
    const { topicId, index: partitionIndex } = partition
    while (!this.#isClosed && clock.monotonicMs() < untilMs) {
      try {
        const brokerEpoch = this.#deps.brokerEpoch()
        const where = { brokerId, brokerEpoch, topicId, partitionIndex, leaderEpoch }
        const request = { ...where, successorId, isLacking }
        const { errorCode } = await controller.ask(yieldLeadership, request)
        if (errorCode === NONE || errorCode === FENCED_LEADER_EPOCH) {
          const { topic } = partition
          const message =
            'Transferred leadership to a follower that has more intact records than this leader'
          logger.info(message, {
            event: 'replica.leadership_yielded',
            topic,
            partition: partitionIndex,
            leader: successorId,
          })
          return true
        }
        if (errorCode === ELIGIBLE_LEADERS_NOT_AVAILABLE) return false
      } catch (error) {
        // The controller has rejected the request, so a retry would not help.
        if (error instanceof ForwardFailure) return false
      }
      await this.#pauses.sleep(this.#deps.clock, RETRY_BACKOFF_MS)
    }
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#pauses.wakeAll()
  }
}

/**
 * Returns true if the other replica has all records of the local log. Two logs that both contain
 * the epoch of the last local record are identical up to the end of that epoch in the shorter one.
 */
function containsAllRecords({ latestEpoch, logEndOffset }: PartitionLog, other: LogEnd): boolean {
  if (other.state === 'NONE' || other.state === 'UNREADABLE') return false
  // Mutation test: hand-over-to-diverged
  const isSameEpoch = latestEpoch < 0 || other.epoch === latestEpoch
  return isSameEpoch && other.endOffset >= logEndOffset
}
