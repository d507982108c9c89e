/**
 * Reports followers' objections to leaders that lack committed records, and retries until the
 * controller decides. A replica does not truncate before that decision, however long the controller
 * is unavailable.
 */

import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { forEachConcurrently } from '../../base/concurrency.ts'
import type { Logger } from '../../base/logger.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import { type LeaderObjection, objectToLeader } from '../../metadata/partitions/replica-apis.ts'
import {
  ELECTION_NOT_NEEDED,
  FENCED_LEADER_EPOCH,
  NONE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../wire/errors.ts'
import { ForwardFailure } from '../peers/controller-client.ts'

const ASK_AGAIN_MS = 200
const ASK_AGAIN_MAX_MS = 5000
/** Requests sent concurrently, so that the controller can write them as one batch. */
const AT_ONCE = 64
/** After this many rejections, the controller is assumed to be a release without this request. */
const UNKNOWN_MAX = 3
const SAY_AGAIN_MS = 60_000

/** Maps final error codes to true if the leader stays, or false if the epoch has ended. */
const VERDICTS: ReadonlyMap<number, boolean> = new Map([
  [ELECTION_NOT_NEEDED, true],
  [NONE, false],
  [FENCED_LEADER_EPOCH, false],
  [UNKNOWN_TOPIC_ID, false],
  [UNKNOWN_TOPIC_OR_PARTITION, false],
])

/** The follower replica that objects. */
export interface Objector {
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
}

interface Waiting {
  readonly objected: Omit<LeaderObjection, 'brokerId' | 'brokerEpoch'>
  readonly resolve: (isKept: boolean) => void
  unknown: number
}

export interface ObjectionsDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly controller: ControllerPort
  /** This node's broker epoch, or -1 while it is not registered and cannot send reports. */
  brokerEpoch(): number
}

export class Objections {
  readonly #deps: ObjectionsDeps
  /** The latest objection of each replica. */
  readonly #waiting = new Map<string, Waiting>()
  #timer: Timer | undefined
  readonly #backoff = new Backoff(ASK_AGAIN_MS, ASK_AGAIN_MAX_MS)
  #isAsking = false
  #hasNews = false
  #saidMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(deps: ObjectionsDeps) {
    this.#deps = deps
  }

  /** Resolves to true if the controller has no better leader, or false if the epoch has ended. */
  object({ topicId, index: partitionIndex, leaderEpoch }: Objector): Promise<boolean> {
    assert(leaderEpoch >= 0, 'a follower knows an epoch')
    const objected = { topicId, partitionIndex, leaderEpoch }
    const key = `${topicId}/${partitionIndex}`
    return new Promise((resolve) => {
      this.#waiting.get(key)?.resolve(false)
      this.#waiting.set(key, { objected, resolve, unknown: 0 })
      this.#hasNews = true
      this.#backoff.reset()
      this.#ask()
    })
  }

  #ask(): void {
    if (this.#isAsking || this.#isClosed || this.#waiting.size === 0) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isAsking = true
    this.#hasNews = false
    void this.#askAll().then(() => {
      this.#isAsking = false
      if (this.#waiting.size === 0 || this.#isClosed) return
      this.#sayWaiting()
      const delayMs = this.#hasNews ? 0 : this.#backoff.next()
      this.#timer = this.#deps.clock.after(delayMs, () => this.#ask())
    })
  }

  async #askAll(): Promise<void> {
    if (this.#deps.brokerEpoch() < 0) return
    await forEachConcurrently([...this.#waiting], AT_ONCE, async ([key, waiting]) => {
      if (this.#isClosed) return
      const isKept = await this.#askOne(waiting)
      if (isKept === undefined) return
      if (this.#waiting.get(key) === waiting) this.#waiting.delete(key)
      waiting.resolve(isKept)
    })
  }

  /** Returns undefined if the controller has not decided yet. */
  async #askOne(waiting: Waiting): Promise<boolean | undefined> {
    const { nodeId: brokerId, controller, logger } = this.#deps
    const { objected } = waiting
    try {
      const brokerEpoch = this.#deps.brokerEpoch()
      const objection = { ...objected, brokerId, brokerEpoch }
      const { errorCode } = await controller.ask(objectToLeader, objection)
      waiting.unknown = 0
      return VERDICTS.get(errorCode)
    } catch (error) {
      if (error instanceof ForwardFailure) waiting.unknown++
      logger.debug('The controller has not decided about a leader yet.', {
        topicId: objected.topicId,
        partition: objected.partitionIndex,
        error: error instanceof Error ? error.message : String(error),
      })
      return waiting.unknown >= UNKNOWN_MAX ? true : undefined
    }
  }

  #sayWaiting(): void {
    const { clock, logger } = this.#deps
    const nowMs = clock.monotonicMs()
    if (this.#hasNews || nowMs - this.#saidMs < SAY_AGAIN_MS) return
    this.#saidMs = nowMs
    const message =
      'Replicas wait, since their leaders lack committed records: there is no controller, or a ' +
      'node that has the records is away.'
    logger.warn(message, { replicas: this.#waiting.size })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const { resolve } of this.#waiting.values()) resolve(false)
    this.#waiting.clear()
  }
}
