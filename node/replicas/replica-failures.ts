/**
 * Reports failed replicas to the controller and retries until each is acknowledged. The controller
 * removes them from the ISR and moves their leadership. A leader that cannot write must not wait
 * for its followers to notice.
 */

import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import { messageOf } from '../../base/errors.ts'
import {
  FENCED_LEADER_EPOCH,
  NONE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type FailedReplica,
  reportFailedReplica,
} from '../../kafka/metadata/partitions/replica-apis.ts'
import { ControllerQueue } from '../../replication/controller-queue.ts'
import type { ReportingDeps } from './replica-context.ts'

const RETRY_BACKOFF_MS = 400
const RETRY_BACKOFF_MAX_MS = 5000

/** Error codes after which a report is not retried. */
const FINAL_CODES: ReadonlySet<number> = new Set([
  NONE,
  FENCED_LEADER_EPOCH, // the image with the newer epoch triggers a new report
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
])

type Place = { readonly topicId: string; readonly index: number; readonly leaderEpoch: number }

/** The report for one replica. */
interface Failure extends Pick<FailedReplica, 'topicId' | 'partitionIndex' | 'leaderEpoch'> {
  readonly reason: 'storage' | 'full' | 'damaged' | 'dropping'
}

export class ReplicaFailures {
  readonly #deps: ReportingDeps
  readonly #queue: ControllerQueue<Failure, boolean>

  constructor(deps: ReportingDeps) {
    this.#deps = deps
    const backoff = new Backoff(RETRY_BACKOFF_MS, RETRY_BACKOFF_MAX_MS)
    this.#queue = new ControllerQueue({
      clock: deps.clock,
      send: (failures) => Promise.all(failures.map((failure) => this.#send(failure))),
      keyOf: ({ topicId, partitionIndex }) => `${topicId}/${partitionIndex}`,
      dropped: false,
      isReady: () => deps.brokerEpoch() >= 0,
      afterRound({ isComplete }) {
        if (!isComplete) return backoff.next()
        backoff.reset()
        return 0
      },
    })
  }

  /**
   * Reports a failed replica. Resolves to true if the controller accepted the report, or to false
   * if the leader epoch has ended or the partition no longer exists.
   */
  report({ topicId, index, leaderEpoch }: Place, reason: Failure['reason']): Promise<boolean> {
    assert(leaderEpoch >= -1, 'the leader epoch must be -1 (unknown) or higher')
    return this.#queue.add({ topicId, partitionIndex: index, leaderEpoch, reason })
  }

  /** Sends pending reports immediately, for example after this node has registered. */
  flush(): void {
    this.#queue.flush()
  }

  /** Returns undefined if the report must be sent again. */
  async #send({ reason, ...where }: Failure): Promise<boolean | undefined> {
    const { nodeId: brokerId, controller, logger } = this.#deps
    const brokerEpoch = this.#deps.brokerEpoch()
    const isDropping = reason === 'dropping'
    const isCorrupt = isDropping || reason === 'damaged'
    const isFull = reason === 'full'
    try {
      const report = { ...where, brokerId, brokerEpoch, isCorrupt, isDropping, isFull }
      const { errorCode } = await controller.ask(reportFailedReplica, report)
      return FINAL_CODES.has(errorCode) ? errorCode === NONE : undefined
    } catch (error) {
      logger.debug('Failed to report a failed replica to the controller; retrying', {
        event: 'replica.failure_report_failed',
        topicId: where.topicId,
        partition: where.partitionIndex,
        error: messageOf(error),
      })
      return undefined
    }
  }

  close(): void {
    this.#queue.close()
  }
}
