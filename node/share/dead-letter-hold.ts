/**
 * Keeps the dead letters of queues beyond their topic's retention until they are replayed or
 * discarded (decision 28). The leader reads the expired letters in order, and stops at the first
 * one that the progress of its replay group does not cover.
 *
 * Invariant: a hold advances only past letters that are known to be settled, so an unavailable
 * coordinator or an unreadable segment delays deletion.
 */
import type { Clock } from '../../base/clock.ts'
import { commandOf } from '../../base/shell-command.ts'
import { nextTurn } from '../../base/slices.ts'
import type { LogRecord } from '../../base/wire/batch/records.ts'
import { NONE } from '../../base/wire/errors.ts'
import { replayGroupOf } from '../../base/wire/queue/replay-groups.ts'
import type { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import type { LogBatch } from '../../kafka/coordinator/share/leader/delivery.ts'
import { readBatches } from '../../kafka/coordinator/share/leader/log-reader.ts'
import {
  HeldBytes,
  type HeldCensus,
  type JobFilter,
} from '../../kafka/coordinator/share/queue/held-bytes.ts'
import { type Origin, originOf } from '../../libraries/client/dead-letters.ts'
import type { Partition } from '../../replication/partition.ts'
import type { HeldSegment, RetentionHold } from '../../storage/log/retention.ts'
import type { GroupQueries } from './group-queries.ts'

export interface DeadLetterHoldDeps {
  readonly clock: Clock
  readonly replays: Pick<GroupQueries, 'replayProgress'>
  isQueue(topic: string): boolean
  /** `queue.retention.hold.bytes` */
  bytesMaxOf(topic: string): number
}

/** Tells which letters of a partition are neither replayed nor discarded, as of its first look. */
export class LetterFilter implements JobFilter {
  readonly #deps: DeadLetterHoldDeps
  readonly #replica: Partition
  readonly #known = new Map<string, ReplayProgress | undefined>()

  constructor(deps: DeadLetterHoldDeps, replica: Partition) {
    this.#deps = deps
    this.#replica = replica
  }

  /** Returns the origin of a letter that is not settled. */
  async check(record: LogRecord): Promise<Origin | 'settled' | 'unknown'> {
    const origin = originOf(record)
    if (origin === undefined || !this.#deps.isQueue(origin.topic)) return 'settled'
    const groupId = replayGroupOf(origin)
    if (!this.#known.has(groupId)) {
      const { topic, index: partition } = this.#replica
      const progress = await this.#deps.replays.replayProgress({ groupId, topic, partition })
      this.#known.set(groupId, progress?.within(this.#replica.logEndOffset))
    }
    const progress = this.#known.get(groupId)
    if (progress === undefined) return 'unknown'
    return progress.has(record.offset, record.key) ? 'settled' : origin
  }

  async unfinishedIn(batch: LogBatch): Promise<number[]> {
    const records = batch.records()
    if (records === undefined) return Array.from(batch.keys().offsets)
    const offsets: number[] = []
    for (const one of records) if ((await this.check(one)) !== 'settled') offsets.push(one.offset)
    return offsets
  }
}

/** The hold of one partition of a dead-letter topic, during one leader epoch. */
export class DeadLetterHold implements RetentionHold {
  readonly replica: Partition
  offset = 0
  readonly #deps: DeadLetterHoldDeps
  readonly #leaderEpoch: number
  /** The expired segments that retention last kept. */
  #held: readonly HeldSegment[] = []
  /** Set if the letter at `offset` is known to be neither replayed nor discarded. */
  #pending: Origin | undefined
  readonly #counts: HeldBytes
  #isAdvancing = false
  #isClosed = false

  constructor(deps: DeadLetterHoldDeps, replica: Partition) {
    this.#deps = deps
    this.replica = replica
    this.#leaderEpoch = replica.leaderEpoch
    this.#counts = new HeldBytes({
      clock: deps.clock,
      replica,
      bytesMax: () => deps.bytesMaxOf(replica.topic),
      filter: async () => new LetterFilter(deps, replica),
    })
  }

  get isOpen(): boolean {
    const { leaderEpoch, reads } = this.replica
    return !this.#isClosed && leaderEpoch === this.#leaderEpoch && reads.checkReader(-1) === NONE
  }

  /** The unsettled bytes as a fraction of the limit. Above 1, new dead letters are rejected. */
  get holdRatio(): number {
    const bytes = this.#pending ? this.#counts.from(this.offset) : 0
    const bytesMax = Math.max(1, this.#deps.bytesMaxOf(this.replica.topic))
    return Math.max(bytes, this.#counts.unremovedBytes) / bytesMax
  }

  get census(): HeldCensus {
    const { endOffset } = this.#counts
    return { endOffset, unfinishedBytes: this.#counts.from(this.offset), groupIds: [] }
  }

  onHeld(segments: readonly HeldSegment[]): void {
    this.#held = segments
    if (this.#isAdvancing) return
    this.#isAdvancing = true
    const measure = () => this.#counts.measure(segments, this.offset)
    void this.#advance()
      .then(measure)
      .finally(() => {
        this.#isAdvancing = false
        if (this.isOpen) this.replica.writes.whyFull = this.#whyFull()
      })
  }

  close(): void {
    if (!this.#isClosed) this.replica.writes.whyFull = undefined
    this.#isClosed = true
  }

  async #advance(): Promise<void> {
    const { replica } = this
    const filter = new LetterFilter(this.#deps, replica)
    while (this.isOpen && this.offset < (this.#held.at(-1)?.nextOffset ?? 0)) {
      if (this.offset < replica.earliestOffset) this.#moveTo(replica.earliestOffset)
      const batches = await readBatches(replica, this.offset, 'committed')
      if (typeof batches === 'number' || batches.length === 0) return
      for (const batch of batches) {
        const records = batch.bytes === undefined ? [] : batch.records()
        if (records === undefined) return
        for (const record of records) {
          const state = record.offset < this.offset ? 'settled' : await filter.check(record)
          if (state === 'unknown') return
          if (state !== 'settled') return this.#moveTo(record.offset, state)
        }
        this.#moveTo(batch.lastOffset + 1)
      }
      await nextTurn(this.#deps.clock)
    }
  }

  #moveTo(offset: number, pending?: Origin): void {
    this.offset = offset
    this.#pending = pending
  }

  #whyFull(): string | undefined {
    const unremoved = this.#counts.whyUnremoved()
    if (unremoved !== undefined || this.holdRatio <= 1) return unremoved
    const { topic, index } = this.replica
    const { topic: queue, group } = this.#pending!
    const flags = ['--group', group, '--dead-letter', topic]
    return (
      `The failed jobs in partition ${index} of ${topic} exceed their retention by more than ` +
      'queue.retention.hold.bytes. Raise that limit, or replay or discard the oldest ones, as in ' +
      `\`${commandOf('odradek queue discard', [queue], flags)}\`.`
    )
  }
}
