/**
 * One partition as served by one node of a FakeCluster. All nodes share the log, so records are
 * lost only if a test removes them.
 */

import {
  baseOffsetAt,
  lastOffsetDeltaAt,
  leaderEpochAt,
} from '../../../../base/wire/batch/batch-layout.ts'
import { OUT_OF_ORDER_SEQUENCE_NUMBER } from '../../../../base/wire/errors.ts'
import type {
  AckWaiter,
  AppendOutcome,
  DataWaiter,
  Isolation,
  PartitionPort,
  ProduceOptions,
  ReadPlan,
} from '../../../../kafka/broker.ts'
import { FakePartition } from '../../../../kafka/server/testing/fake-partition.ts'

const PRODUCER_ID_AT = 43
const BASE_SEQUENCE_AT = 53

/** The partition state shared by all nodes. */
export class SharedPartition {
  readonly log: FakePartition
  /** -1 if there is no leader. */
  leaderId = 1
  leaderEpoch = 1
  /** The preferred read replica for consumers that send a rack, or -1. */
  nearId = -1
  /** Number of reads from the preferred read replica. */
  nearReads = 0
  /** First offsets, keyed by producer ID and sequence number. */
  readonly written = new Map<string, number>()
  /** If true, the next batch is appended but its response is lost. */
  losesAnswer = false
  /** The producer IDs whose batches are rejected as out of order. */
  readonly forgotten = new Set<bigint>()

  constructor(topic: string, topicId: string, index: number) {
    this.log = new FakePartition(topic, topicId, index)
  }

  moveTo(leaderId: number): void {
    this.leaderId = leaderId
    this.leaderEpoch++
    for (const reader of [...this.log.readers]) reader.onData()
  }

  /** Drops the records from `offset` onward, as an unclean election would. */
  truncate(offset: number): void {
    const { log } = this
    while (log.batches.length > 0 && baseOffsetAt(log.batches.at(-1)!, 0) >= offset) {
      log.batches.pop()
    }
    log.logEndOffset = offset
    log.highWatermark = offset
  }

  endOffsetForEpoch(asked: number): { epoch: number; endOffset: number } {
    let epoch = -1
    for (const batch of this.log.batches) {
      if (leaderEpochAt(batch, 0) > asked) return { epoch, endOffset: baseOffsetAt(batch, 0) }
      epoch = leaderEpochAt(batch, 0)
    }
    return { epoch, endOffset: this.log.logEndOffset }
  }
}

export class PartitionView implements PartitionPort {
  readonly reads = this
  readonly writes = this
  readonly traffic = this
  readonly #nodeId: number
  readonly #shared: SharedPartition
  /** Kills the node after an append, so that its response is never sent. */
  readonly #onLostAnswer: () => void
  recordsOut = 0
  bytesOut = 0

  constructor(nodeId: number, shared: SharedPartition, onLostAnswer: () => void) {
    this.#nodeId = nodeId
    this.#shared = shared
    this.#onLostAnswer = onLostAnswer
  }

  get topic(): string {
    return this.#shared.log.topic
  }
  get topicId(): string {
    return this.#shared.log.topicId
  }
  get index(): number {
    return this.#shared.log.index
  }
  get isWatermarkKnown(): boolean {
    return true
  }
  get isSureOfEnd(): boolean {
    return true
  }
  get leaderId(): number {
    return this.#shared.leaderId
  }
  get leaderEpoch(): number {
    return this.#shared.leaderEpoch
  }
  get earliestOffset(): number {
    return this.#shared.log.logStartOffset
  }
  get logEndOffset(): number {
    return this.#shared.log.logEndOffset
  }
  get highWatermark(): number {
    return this.#shared.log.highWatermark
  }
  get lastStableOffset(): number {
    return this.#shared.log.lastStableOffset
  }

  append(
    source: Buffer,
    start: number,
    end: number,
    options: ProduceOptions,
    outcome: AppendOutcome,
  ): void {
    const { log, written, leaderId } = this.#shared
    log.refusal = leaderId === this.#nodeId ? undefined : { error: 6 }
    const producerId = source.readBigInt64BE(start + PRODUCER_ID_AT)
    if (this.#shared.forgotten.has(producerId))
      log.refusal ??= { error: OUT_OF_ORDER_SEQUENCE_NUMBER }
    const key = `${producerId}/${source.readInt32BE(start + BASE_SEQUENCE_AT)}`
    const known = key.startsWith('-1/') ? undefined : written.get(key)
    log.append(source, start, end, options, outcome)
    if (outcome.error !== 0) return
    const batch = log.batches.at(-1)!
    if (known !== undefined) {
      log.batches.pop()
      log.logEndOffset = baseOffsetAt(batch, 0)
      outcome.firstOffset = known
      outcome.lastOffset = known + lastOffsetDeltaAt(batch, 0)
      outcome.isDuplicate = true
    } else written.set(key, outcome.firstOffset)
    log.commit()
    if (!this.#shared.losesAnswer) return
    this.#shared.losesAnswer = false
    this.#onLostAnswer()
  }

  isReplicated(lastOffset: number): boolean {
    return this.#shared.log.isReplicated(lastOffset)
  }

  awaitReplication(lastOffset: number, deadlineMs: number, waiter: AckWaiter, slot: number): void {
    this.#shared.log.awaitReplication(lastOffset, deadlineMs, waiter, slot)
  }

  awaitWrite(lastOffset: number, waiter: AckWaiter, slot: number): void {
    this.#shared.log.awaitWrite(lastOffset, waiter, slot)
    this.#shared.log.commit()
  }

  checkReader(currentLeaderEpoch: number, mayFollow = false): number {
    const { leaderId, leaderEpoch, nearId } = this.#shared
    if (currentLeaderEpoch > leaderEpoch) return 75
    if (currentLeaderEpoch >= 0 && currentLeaderEpoch < leaderEpoch) return 74
    if (leaderId === this.#nodeId) return 0
    if (!mayFollow || nearId !== this.#nodeId) return 6
    this.#shared.nearReads++
    return 0
  }

  preferredReplica(): number {
    return this.#shared.nearId === this.#nodeId ? -1 : this.#shared.nearId
  }

  readLimit(isolation: Isolation): number {
    return this.#shared.log.readLimit(isolation)
  }

  locate(fromOffset: number, upTo: number, plan: ReadPlan): void {
    this.#shared.log.locate(fromOffset, upTo, plan)
  }

  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    return this.#shared.log.copy(plan, upTo, target, at, limitBytes)
  }

  wholeBytes(plan: ReadPlan, upTo: number, limitBytes: number): number {
    return this.#shared.log.wholeBytes(plan, upTo, limitBytes)
  }

  copyAsync(
    plan: ReadPlan,
    upTo: number,
    target: Buffer,
    at: number,
    limitBytes: number,
  ): Promise<number> {
    return this.#shared.log.copyAsync(plan, upTo, target, at, limitBytes)
  }

  isInTransaction(): boolean {
    return false
  }

  knowsSequence(): boolean {
    return false
  }

  lastMarkerOffset(): number {
    return -1
  }

  abortedTransactions() {
    return []
  }

  addDataWaiter(waiter: DataWaiter): void {
    this.#shared.log.addDataWaiter(waiter)
  }

  removeDataWaiter(waiter: DataWaiter): void {
    this.#shared.log.removeDataWaiter(waiter)
  }

  onCorruption(error: unknown): void {
    this.#shared.log.onCorruption(error)
  }

  endOffsetForEpoch(epoch: number) {
    return this.#shared.endOffsetForEpoch(epoch)
  }

  epochForOffset(): number {
    return this.#shared.leaderEpoch
  }

  async listOffset(timestampMs: number) {
    const { log, leaderEpoch } = this.#shared
    const offset = timestampMs === -2 ? log.logStartOffset : log.highWatermark
    return { error: 0, offset, timestampMs: -1, leaderEpoch }
  }
}
