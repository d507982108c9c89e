/**
 * Sends ISR changes to the controller. Changes from one event loop turn are batched into one
 * AlterPartition request, with one request in flight at a time, so a node that loses a follower
 * does not send a request per partition.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { type AlterPartitionRequest, alterPartition } from '../../kafka/api/56-alter-partition.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import {
  type IsrChange,
  type IsrPort,
  type IsrVerdict,
  logIsrShrinks,
} from '../../replication/leader/isr.ts'
import { REQUEST_TIMED_OUT } from '../../wire/errors.ts'

/** Limited because the controller and every node process a request in one event loop turn. */
const CHANGES_PER_REQUEST = 250
const RECOVERED = 0

export interface ControllerIsrDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly controller: ControllerPort
  /** This node's broker epoch. */
  brokerEpoch(): number
}

interface Waiting {
  readonly change: IsrChange
  readonly resolve: (verdict: IsrVerdict) => void
}

export class ControllerIsr implements IsrPort {
  readonly #deps: ControllerIsrDeps
  #waiting: Waiting[] = []
  #isScheduled = false
  #isAsking = false

  constructor(deps: ControllerIsrDeps) {
    this.#deps = deps
  }

  alterPartition(change: IsrChange): Promise<IsrVerdict> {
    return new Promise((resolve) => {
      this.#waiting.push({ change, resolve })
      this.#schedule()
    })
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isAsking || this.#waiting.length === 0) return
    this.#isScheduled = true
    this.#deps.clock.soon(() => {
      this.#isScheduled = false
      void this.#ask(this.#waiting.splice(0, CHANGES_PER_REQUEST))
    })
  }

  async #ask(asked: readonly Waiting[]): Promise<void> {
    assert(asked.length > 0 && !this.#isAsking, 'one request at a time')
    this.#isAsking = true
    const changes = asked.map(({ change }) => change)
    const verdicts = await this.#verdicts(changes)
    logIsrShrinks(this.#deps.logger, changes, verdicts)
    this.#isAsking = false
    asked.forEach(({ resolve }, i) => {
      resolve(verdicts[i]!)
    })
    this.#schedule()
  }

  async #verdicts(changes: readonly IsrChange[]): Promise<IsrVerdict[]> {
    try {
      const answer = await this.#deps.controller.ask(alterPartition, this.#request(changes))
      if (answer.errorCode !== 0) {
        // For example a stale broker epoch, which the next image corrects.
        return changes.map(() => refused(REQUEST_TIMED_OUT))
      }
      const found = new Map<string, IsrVerdict>()
      for (const { topicId, partitions } of answer.topics) {
        for (const { partitionIndex, errorCode, ...state } of partitions) {
          const { leaderEpoch, partitionEpoch, isr } = state
          const verdict = { error: errorCode, leaderEpoch, partitionEpoch, isr: [...isr] }
          found.set(`${topicId}/${partitionIndex}`, verdict)
        }
      }
      return changes.map(
        ({ topicId, index }) => found.get(`${topicId}/${index}`) ?? refused(REQUEST_TIMED_OUT),
      )
    } catch (error) {
      // Without a response the outcome is unknown, so the change is retried.
      this.#deps.logger.debug('The controller did not answer a change of in-sync sets.', {
        error: error instanceof Error ? error.message : String(error),
      })
      return changes.map(() => refused(REQUEST_TIMED_OUT))
    }
  }

  #request(changes: readonly IsrChange[]): AlterPartitionRequest {
    const topics = new Map<
      string,
      AlterPartitionRequest['topics'][number]['partitions'][number][]
    >()
    for (const change of changes) {
      const partitions = topics.get(change.topicId) ?? []
      if (partitions.length === 0) topics.set(change.topicId, partitions)
      partitions.push({
        partitionIndex: change.index,
        leaderEpoch: change.leaderEpoch,
        newIsr: [],
        newIsrWithEpochs: change.isr.map(({ nodeId, brokerEpoch }) => ({
          brokerId: nodeId,
          brokerEpoch,
        })),
        leaderRecoveryState: RECOVERED,
        partitionEpoch: change.partitionEpoch,
      })
    }
    return {
      brokerId: this.#deps.nodeId,
      brokerEpoch: this.#deps.brokerEpoch(),
      topics: [...topics].map(([topicId, partitions]) => ({ topicId, partitions })),
    }
  }
}

function refused(error: number): IsrVerdict {
  return { error, leaderEpoch: -1, partitionEpoch: -1, isr: [] }
}
