/**
 * Reports failed replicas to the controller and retries until each is acknowledged. The controller
 * removes them from the ISR and moves their leadership. A leader that cannot write must not wait
 * for its followers to notice.
 */

import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { forEachConcurrently } from '../../base/concurrency.ts'
import type { Logger } from '../../base/logger.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import { type FailedReplica, reportFailedReplica } from '../../metadata/partitions/replica-apis.ts'
import {
  FENCED_LEADER_EPOCH,
  NONE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../wire/errors.ts'

const TELL_AGAIN_MS = 400
const TELL_AGAIN_MAX_MS = 5000
/** Requests sent concurrently, so that the controller can write them as one batch. */
const AT_ONCE = 64

/** Error codes after which a report is not retried. */
const HEARD: ReadonlySet<number> = new Set([
  NONE,
  FENCED_LEADER_EPOCH, // the image with the newer epoch triggers a new report
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
])

/** The report for one replica. */
export interface Failure extends Pick<FailedReplica, 'topicId' | 'partitionIndex' | 'leaderEpoch'> {
  readonly reason: 'storage' | 'full' | 'damaged' | 'dropping'
}

interface Waiting {
  readonly failure: Failure
  readonly resolve: (isHeard: boolean) => void
}

export interface ReplicaFailuresDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly controller: ControllerPort
  /** This node's broker epoch, or -1 while it is not registered and cannot send reports. */
  brokerEpoch(): number
}

export class ReplicaFailures {
  readonly #deps: ReplicaFailuresDeps
  /** The latest report of each replica. */
  readonly #waiting = new Map<string, Waiting>()
  #timer: Timer | undefined
  readonly #backoff = new Backoff(TELL_AGAIN_MS, TELL_AGAIN_MAX_MS)
  #isTelling = false
  #isClosed = false

  constructor(deps: ReplicaFailuresDeps) {
    this.#deps = deps
  }

  /**
   * Resolves to true if the controller accepted it in this leader epoch, false if that has ended.
   */
  report(failure: Failure): Promise<boolean> {
    assert(failure.leaderEpoch >= -1, 'a replica has heard of an epoch, or of none')
    const key = keyOf(failure)
    return new Promise((resolve) => {
      this.#waiting.get(key)?.resolve(false)
      this.#waiting.set(key, { failure, resolve })
      this.tell()
    })
  }

  /** Sends pending reports immediately, for example after this node has registered. */
  tell(): void {
    if (this.#isTelling || this.#isClosed || this.#waiting.size === 0) return
    if (this.#deps.brokerEpoch() < 0) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isTelling = true
    void this.#tell().then((isAllHeard) => {
      this.#isTelling = false
      if (isAllHeard) this.#backoff.reset()
      const delayMs = isAllHeard ? 0 : this.#backoff.next()
      if (this.#waiting.size === 0 || this.#isClosed) return
      this.#timer = this.#deps.clock.after(delayMs, () => this.tell())
    })
  }

  async #tell(): Promise<boolean> {
    let isAllHeard = true
    await forEachConcurrently([...this.#waiting], AT_ONCE, async ([key, waiting]) => {
      if (this.#isClosed) return
      const error = await this.#tellOne(waiting.failure)
      if (!HEARD.has(error)) {
        isAllHeard = false
        return
      }
      if (this.#waiting.get(key) === waiting) this.#waiting.delete(key)
      waiting.resolve(error === NONE)
    })
    return isAllHeard
  }

  async #tellOne(failure: Failure): Promise<number> {
    const { nodeId: brokerId, controller, logger } = this.#deps
    const brokerEpoch = this.#deps.brokerEpoch()
    try {
      const report = failureReport(failure, brokerId, brokerEpoch)
      return (await controller.ask(reportFailedReplica, report)).errorCode
    } catch (error) {
      logger.debug('The controller did not hear of a failed replica yet.', {
        topicId: failure.topicId,
        partition: failure.partitionIndex,
        error: error instanceof Error ? error.message : String(error),
      })
      return -1
    }
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const { resolve } of this.#waiting.values()) resolve(false)
    this.#waiting.clear()
  }
}

function keyOf({ topicId, partitionIndex }: Failure): string {
  return `${topicId}/${partitionIndex}`
}

/** Builds the request. `brokerEpoch` is the epoch of the broker's registration. */
export function failureReport(
  { reason, ...where }: Failure,
  brokerId: number,
  brokerEpoch: number,
): FailedReplica {
  const isDropping = reason === 'dropping'
  const isDamaged = isDropping || reason === 'damaged'
  return { ...where, brokerId, brokerEpoch, isDamaged, isDropping, isFull: reason === 'full' }
}
