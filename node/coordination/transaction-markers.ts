/** Writes commit and abort markers to the partitions that this node leads. */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import {
  INVALID_TOPIC_EXCEPTION,
  NONE,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '../../base/wire/messages/27-write-txn-markers.ts'
import type { Admission } from '../../kafka/control.ts'
import type { Coordinator } from '../../kafka/coordinator/coordinator.ts'
import { AppendOutcome } from '../../storage/log/partition-log.ts'
import { encodeMarker, type Marker } from '../../storage/log/producers/transaction-index.ts'
import type { Partitions } from '../replicas/partitions.ts'

/** The sender retries after this timeout. */
const REPLICATED_WITHIN_MS = 5000

type Writer = Pick<Admission, 'topic' | 'partition' | 'producerId' | 'producerEpoch'>

export class TransactionMarkers {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #partitions: Partitions
  readonly #coordinatorOf: (topic: string) => Coordinator | undefined
  readonly #outcome = new AppendOutcome()

  /** `coordinatorOf` returns the coordinator that is the only writer of a topic, if any. */
  constructor(
    clock: Clock,
    logger: Logger,
    partitions: Partitions,
    coordinatorOf: (topic: string) => Coordinator | undefined,
  ) {
    this.#clock = clock
    this.#logger = logger
    this.#partitions = partitions
    this.#coordinatorOf = coordinatorOf
  }

  /** Responds in request order, once every marker is replicated or rejected. */
  async write({ markers }: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse> {
    const timestampMs = this.#clock.nowMs()
    const results = markers.map(async (requested) => {
      const { producerId, producerEpoch, coordinatorEpoch } = requested
      const marker = { producerId, producerEpoch, coordinatorEpoch, timestampMs }
      // In transaction version 2, a marker's epoch is one higher than that of its records.
      const recordsEpoch = requested.transactionVersion >= 2 ? producerEpoch - 1 : producerEpoch
      const append = (topic: string, partition: number) => {
        const isAbort =
          !requested.transactionResult ||
          this.#findHanging({ topic, partition, producerId, producerEpoch: recordsEpoch }) !==
            undefined
        return this.#append(topic, partition, { ...marker, isAbort })
      }
      const topics = requested.topics.map(async ({ name, partitionIndexes }) => ({
        name,
        partitions: await Promise.all(
          partitionIndexes.map(async (partitionIndex) => ({
            partitionIndex,
            errorCode: await append(name, partitionIndex),
          })),
        ),
      }))
      return { producerId, topics: await Promise.all(topics) }
    })
    return { markers: await Promise.all(results) }
  }

  /**
   * Aborts a transaction of an earlier epoch that is still open in the partition, so that it does
   * not become part of the one that the coordinator has just verified. Returns 0 or a retriable
   * error.
   */
  async abortHanging(writer: Writer): Promise<number> {
    const hanging = this.#findHanging(writer)
    if (hanging === undefined) return NONE
    const error = await this.#append(writer.topic, writer.partition, {
      producerId: writer.producerId,
      producerEpoch: hanging.epoch,
      coordinatorEpoch: hanging.coordinatorEpoch,
      timestampMs: this.#clock.nowMs(),
      isAbort: true,
    })
    return error === NONE ? NONE : NOT_ENOUGH_REPLICAS
  }

  /**
   * Returns the producer's open transaction if it belongs to an earlier epoch. A coordinator starts
   * a transaction only after all markers of the previous one are replicated, so the coordinator
   * must have lost track of such a transaction. The caller must abort it.
   */
  #findHanging({ topic, partition, producerId, producerEpoch }: Writer) {
    const replica = this.#partitions.find(topic, partition)
    const open =
      replica?.isLeader === true ? replica.log.producers.inTransaction(producerId) : undefined
    if (open === undefined || open.epoch >= producerEpoch) return undefined
    this.#logger.warn('Aborting a hanging transaction because its producer has a newer epoch', {
      event: 'transaction.hanging_aborted',
      topic,
      partition,
      producerId,
      producerEpoch: open.epoch,
    })
    return open
  }

  #append(topic: string, index: number, marker: Marker): Promise<number> | number {
    const partitionCount = this.#partitions.topic(topic)?.partitionCount ?? 0
    if (index < 0 || index >= partitionCount) return UNKNOWN_TOPIC_OR_PARTITION
    const partition = this.#partitions.find(topic, index)
    if (partition?.isLeader !== true) return NOT_LEADER_OR_FOLLOWER
    const coordinator = this.#coordinatorOf(topic)
    if (coordinator !== undefined) {
      return coordinator.endTransaction?.(index, marker) ?? INVALID_TOPIC_EXCEPTION
    }
    const outcome = this.#outcome
    partition.writes.appendAsCoordinator(encodeMarker(marker), outcome)
    if (outcome.error !== NONE) return outcome.error
    const { lastOffset } = outcome
    const deadlineMs = this.#clock.monotonicMs() + REPLICATED_WITHIN_MS
    return new Promise((resolve) => {
      const waiter = { onAck: (_slot: number, error: number) => resolve(error) }
      partition.writes.awaitReplication(lastOffset, deadlineMs, waiter, 0)
    })
  }
}
