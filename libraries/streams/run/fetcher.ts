/** Fetches the open partitions of an instance, as far as their buffers have room. */

import { conflict } from '../../client/admin/stream-apps.ts'
import type { FetchedBatches } from '../../client/fetched-batches.ts'
import {
  type PartitionEnd,
  Fetcher as PartitionFetcher,
  type Truncation,
} from '../../client/fetcher.ts'
import { outOfRange } from '../error-messages.ts'
import { keyOf, type TopicPartition } from '../partition.ts'
import { committedPositions } from '../predecessors.ts'
import type { Input } from '../tasks/input.ts'
import { QUEUED_BYTES_MAX } from '../tasks/record-queue.ts'
import { QUIET_MS, type RunContext } from './run-context.ts'

const FULL_PAUSE_MS = 10
/** Kept short, because a partition that has room again must wait for its broker's next fetch. */
const POLL_MS = 50
const PARTITION_BYTES = 512 * 1024
/**
 * Backpressure: a partition is not fetched while its unprocessed batches exceed its share of this
 * limit. One without any is always fetched, as its task may be waiting for it.
 */
const TOTAL_BYTES_MAX = 32 * 1024 * 1024

export interface FetchListener {
  /** Called before the fetched batches are queued. */
  onFetched(): void
  /** Called if another instance has processed a partition that this one still has open. */
  onOvertaken(): void
  /** Called if an input topic has gained partitions. */
  onPartitions(): void
}

export class Fetcher {
  /** The partitions that are being revoked and are no longer fetched, as `topic/partition`. */
  readonly leaving = new Set<string>()
  /** Ends the wait of `fetch` for an open partition. */
  wake = (): void => {}
  readonly #run: RunContext
  readonly #listener: FetchListener
  readonly #consumer: PartitionFetcher
  /** The partitions that the consumer is fetching. */
  readonly #reading = new Map<string, Input>()
  /** The end offsets that the current poll has reported. Slower brokers report theirs later. */
  readonly #ends = new Map<string, PartitionEnd>()
  /** The partitions whose offsets the consumer has found to be out of range. */
  readonly #resets = new Map<Input, Truncation>()

  constructor(run: RunContext, listener: FetchListener) {
    this.#run = run
    this.#listener = listener
    this.#consumer = new PartitionFetcher(run.cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      retryTimeoutMs: QUIET_MS,
      partitionBytes: PARTITION_BYTES,
      lane: 'records',
      onEndOffset: (topic, partition, end) => this.#ends.set(keyOf({ topic, partition }), end),
      onReset: (reset) => {
        const input = this.#inputOf(reset)
        if (input !== undefined) this.#resets.set(input, reset)
      },
    })
  }

  async startOf(
    { topic, partition }: TopicPartition,
    at: 'earliest' | 'latest' | number,
  ): Promise<number> {
    // The end is read first, so that a record which arrives meanwhile is not skipped.
    const end =
      typeof at === 'number' ? await this.#consumer.offset(topic, partition, 'latest') : -1
    const offset = await this.#consumer.offset(topic, partition, at)
    return offset < 0 ? end : offset
  }

  /** Polls once and queues the records. If no partition has room, waits and returns false. */
  async fetch(): Promise<boolean> {
    const { tasks, cluster, topics, stats } = this.#run
    if (tasks.partitions.length === 0) {
      return new Promise((resolve) => {
        this.wake = () => resolve(false)
      })
    }
    if (!(await this.#assign())) return cluster.pause(FULL_PAUSE_MS).then(() => false)
    this.#ends.clear()
    const fetched = await this.#consumer.pollBatches()
    this.#listener.onFetched()
    if (this.#resets.size > 0) await this.#run.withRetries(() => this.#checkResets())
    await this.#run.withRetries(() => topics.choosePartitioners(fetched))
    // Reports move the clock, which must not pass the records of a partition that was just added.
    const hasReports = fetched.some((batches) => this.#inputOf(batches)?.buffer !== undefined)
    if (hasReports && (await this.#run.withRetries(() => topics.checkGrowth())))
      this.#listener.onPartitions()
    await tasks.prepare(fetched)
    for (const batches of fetched) {
      const input = this.#inputOf(batches)
      if (input === undefined) continue
      this.#rewindBefore(input, batches)
      stats.recordsIn.add(batches.topic, tasks.add(batches))
    }
    for (const position of this.#consumer.positions()) {
      const [input, ends] = [this.#inputOf(position), this.#ends.get(keyOf(position))]
      if (ends === undefined) continue
      input?.onFetched(position.offset, ends.endOffset, ends.sentMs, ends.highWatermark)
    }
    tasks.wake()
    return true
  }

  /** Assigns the consumer the partitions that have room. Returns false if there are none. */
  async #assign(): Promise<boolean> {
    const { partitions } = this.#run.tasks
    const maxBytes = Math.min(TOTAL_BYTES_MAX / partitions.length, QUEUED_BYTES_MAX)
    const open = partitions.filter((one) => one.hasRoom(maxBytes) && !this.leaving.has(keyOf(one)))
    const isRead = (one: Input) => this.#reading.get(keyOf(one)) === one
    if (open.length !== this.#reading.size || !open.every(isRead)) {
      const positions = new Map(this.#consumer.positions().map((one) => [keyOf(one), one]))
      await this.#consumer.assign(
        open.map((one) => {
          // A position from before the partition was reopened no longer applies.
          const known = isRead(one) ? positions.get(keyOf(one)) : undefined
          const offset = known?.offset ?? one.readTo
          return { topic: one.topic, partition: one.partition, offset, epoch: known?.epoch }
        }),
      )
      this.#reading.clear()
      for (const one of open) this.#reading.set(keyOf(one), one)
    }
    return open.length > 0
  }

  /** Returns undefined for a partition that was dropped or reopened since the fetch was sent. */
  #inputOf(place: TopicPartition): Input | undefined {
    const input = this.#run.tasks.partition(place)
    const isSame = input === this.#reading.get(keyOf(place))
    return isSame && !this.leaving.has(keyOf(place)) ? input : undefined
  }

  /** Throws UserError if records were deleted before any instance had read them. */
  async #checkResets(): Promise<void> {
    const { cluster, app, tasks } = this.#run
    const committed = await committedPositions(cluster, app)
    for (const [input, reset] of this.#resets) {
      if (tasks.partition(input) !== input) continue
      const offset = committed.find((one) => keyOf(one) === keyOf(input))?.offset ?? -1
      const isPurged = reset.fromOffset < reset.toOffset && reset.toOffset <= offset
      if (!isPurged) throw conflict(outOfRange(app.name, reset, offset !== -1).text)
      this.#listener.onOvertaken()
    }
    this.#resets.clear()
  }

  /** Rewinds a partition if its log diverged from what was fetched or the topic was recreated. */
  #rewindBefore(input: Input, { topic, partition, fromOffset: offset }: FetchedBatches): void {
    if (offset >= input.readTo) return
    this.#run.options.log(
      `${topic}-${partition} was truncated or recreated; ` +
        `processing its new records from offset ${offset}`,
      { event: 'streams.partition_rewound', topic, partition, offset },
    )
    input.rewind(offset)
  }
}
