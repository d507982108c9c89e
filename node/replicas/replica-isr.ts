/**
 * Sends ISR changes to the controller. Changes from one event loop turn are batched into one
 * AlterPartition request, with one request in flight at a time, so a node that loses a follower
 * does not send a request per partition.
 */

import { messageOf } from '../../base/errors.ts'
import { REQUEST_TIMED_OUT } from '../../base/wire/errors.ts'
import type { AlterPartitionRequest } from '../../base/wire/messages/56-alter-partition.ts'
import { alterPartition } from '../../kafka/api/56-alter-partition.ts'
import { ControllerQueue } from '../../replication/controller-queue.ts'
import {
  type IsrChange,
  type IsrPort,
  type IsrVerdict,
  logIsrShrinks,
} from '../../replication/leader/isr.ts'
import type { ReportingDeps } from './replica-context.ts'

/**
 * The limit on ISR changes per request. The controller and every node process all changes of a
 * request in one event loop turn.
 */
const CHANGES_PER_REQUEST = 250
const RECOVERED = 0

export class ControllerIsr implements IsrPort {
  readonly #deps: ReportingDeps
  readonly #queue: ControllerQueue<IsrChange, IsrVerdict>

  constructor(deps: ReportingDeps) {
    this.#deps = deps
    // This queue never retries. The partition leader does, using its latest ISR.
    this.#queue = new ControllerQueue<IsrChange, IsrVerdict>({
      clock: deps.clock,
      batchSize: CHANGES_PER_REQUEST,
      dropped: errorVerdict(REQUEST_TIMED_OUT),
      send: async (changes) => {
        const verdicts = await this.#verdicts(changes)
        logIsrShrinks(deps.logger, changes, verdicts)
        return verdicts
      },
    })
  }

  alterPartition(change: IsrChange): Promise<IsrVerdict> {
    return this.#queue.add(change)
  }

  async #verdicts(changes: readonly IsrChange[]): Promise<IsrVerdict[]> {
    try {
      const response = await this.#deps.controller.ask(alterPartition, this.#request(changes))
      if (response.errorCode !== 0) {
        // The whole request failed, for example with a stale broker epoch. Report a timeout, so
        // that the leaders retry.
        return changes.map(() => errorVerdict(REQUEST_TIMED_OUT))
      }
      const found = new Map<string, IsrVerdict>()
      for (const { topicId, partitions } of response.topics) {
        for (const { partitionIndex, errorCode, ...state } of partitions) {
          const { leaderEpoch, partitionEpoch, isr } = state
          const verdict = { error: errorCode, leaderEpoch, partitionEpoch, isr: [...isr] }
          found.set(`${topicId}/${partitionIndex}`, verdict)
        }
      }
      return changes.map(
        ({ topicId, index }) => found.get(`${topicId}/${index}`) ?? errorVerdict(REQUEST_TIMED_OUT),
      )
    } catch (error) {
      // Without a response the outcome is unknown, so the change is retried.
      this.#deps.logger.debug('The controller did not respond to an ISR change', {
        event: 'isr.change_timed_out',
        error: messageOf(error),
      })
      return changes.map(() => errorVerdict(REQUEST_TIMED_OUT))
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

function errorVerdict(error: number): IsrVerdict {
  return { error, leaderEpoch: -1, partitionEpoch: -1, isr: [] }
}
