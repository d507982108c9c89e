/** Reads and appends the steps of a queue's partition, during one leader epoch. */
import { assert } from '../../../../base/assert.ts'
import type { Clock } from '../../../../base/clock.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  lastOffsetAt,
} from '../../../../base/wire/batch/batch-layout.ts'
import { encodeBatch, type LogRecord } from '../../../../base/wire/batch/records.ts'
import { MESSAGE_TOO_LARGE, NONE, NOT_LEADER_OR_FOLLOWER } from '../../../../base/wire/errors.ts'
import { AppendOutcome } from '../../../../storage/log/partition-log.ts'
import { readBytes, type ShareReplica } from '../leader/log-reader.ts'
import { candidatesIn, decodeStep, isJob, recordOf, type Step } from './records.ts'

export interface QueueReplica extends ShareReplica {
  readonly writes: ShareReplica['writes'] & {
    /** While this is set, the batches of clients are rejected with it as the message. */
    whyFull: string | undefined
    appendAsCoordinator(batch: Buffer, outcome: AppendOutcome): void
  }
}

export interface StepLogDeps {
  readonly clock: Clock
  readonly replica: QueueReplica
  /** Called for each step, in offset order, as soon as it is appended or scanned. */
  replay(step: Step, offset: number, timestampMs: number): void
  /** Called if a step that was replayed may not stay in the log. */
  onDoubt(): void
}

/** The offset of an appended step, or its error. */
export interface Appended {
  readonly errorCode: number
  readonly offset: number
}

/** Batches are small, because one is decoded for each job that becomes due. */
const BATCH_BYTES = 16 * 1024
const STEP_OVERHEAD_BYTES = 60
const SCAN_BYTES = 256 * 1024
const LOOKUP_BYTES_MAX = 8 * 1024 * 1024
const REPLICATION_MS = 10_000

export class StepLog {
  /** Resolves with 0 once all steps so far are replicated, or else with an error code. */
  replicated: Promise<number> = Promise.resolve(NONE)
  readonly #deps: StepLogDeps
  readonly #leaderEpoch: number

  constructor(deps: StepLogDeps) {
    this.#deps = deps
    this.#leaderEpoch = deps.replica.leaderEpoch
  }

  get isLeading(): boolean {
    return this.#deps.replica.reads.checkReader(this.#leaderEpoch) === NONE
  }

  /** Replays some steps from `offset` on. Returns the next offset, or the same after an error. */
  async scan(offset: number): Promise<number> {
    const { replica, replay } = this.#deps
    const from = Math.max(offset, replica.earliestOffset)
    const upTo = replica.reads.readLimit('uncommitted')
    const bytes = await readBytes(replica, from, upTo, SCAN_BYTES)
    if (bytes === 'gap') return upTo
    let next = from
    for (const batch of typeof bytes === 'number' ? [] : batchesIn(bytes)) {
      for (const record of candidatesIn(batch)) {
        const step = record.offset >= from && decodeStep(record, isControlAt(batch, 0))
        if (step) replay(step, record.offset, record.timestampMs)
      }
      next = lastOffsetAt(batch, 0) + 1
    }
    return next
  }

  /**
   * Reads the steps at some of the offsets, starting with the first. A step is `gone` if the log
   * no longer has it, and `unreadable` after an error. Steps that are not replicated are left out.
   */
  async lookUp(offsets: readonly number[]): Promise<Map<number, Step | 'gone' | 'unreadable'>> {
    const { replica } = this.#deps
    const found = new Map<number, Step | 'gone' | 'unreadable'>()
    const decoded = new Map<number, LogRecord>()
    let readTotal = 0
    for (const offset of offsets) {
      if (readTotal > LOOKUP_BYTES_MAX || !this.isLeading) break
      const upTo = replica.reads.readLimit('uncommitted')
      if (offset >= upTo) continue
      if (!decoded.has(offset) && offset >= replica.earliestOffset) {
        const bytes = await readBytes(replica, offset, upTo, 1)
        if (typeof bytes === 'number') found.set(offset, 'unreadable')
        if (typeof bytes === 'number' || (bytes !== 'gap' && bytes.length === 0)) continue
        const [batch] = bytes === 'gap' ? [] : batchesIn(bytes)
        readTotal += batch?.length ?? 0
        const isOwn = batch && isControlAt(batch, 0) && baseOffsetAt(batch, 0) <= offset
        for (const record of isOwn ? candidatesIn(batch) : []) decoded.set(record.offset, record)
      }
      const record = decoded.get(offset)
      found.set(offset, (record && decodeStep(record, true)) ?? 'gone')
    }
    return found
  }

  /** Appends and replays the steps, and returns one result for each. */
  append(steps: readonly Step[]): Appended[] {
    const results: Appended[] = []
    for (let from = 0, to = 0; from < steps.length; from = to) {
      const isAlike = (step: Step | undefined) => step && isJob(step) === isJob(steps[from]!)
      for (let bytes = 0; bytes < BATCH_BYTES && isAlike(steps[to]); to++) {
        bytes += bytesOf(steps[to]!)
      }
      results.push(...this.#appendBatch(steps.slice(from, to)))
    }
    return results
  }

  #appendBatch(steps: readonly Step[]): Appended[] {
    const { clock, replica, replay, onDoubt } = this.#deps
    const nowMs = clock.nowMs()
    const outcome = new AppendOutcome()
    const firstOffset = replica.logEndOffset
    const records = steps.map((step, at) => recordOf(step, firstOffset + at, nowMs))
    const batch = encodeBatch(records, { isControl: !isJob(steps[0]!) })
    if (this.isLeading) replica.writes.appendAsCoordinator(batch, outcome)
    else outcome.error = NOT_LEADER_OR_FOLLOWER
    if (outcome.error === MESSAGE_TOO_LARGE && steps.length > 1) {
      return steps.flatMap((step) => this.#appendBatch([step]))
    }
    if (outcome.error !== NONE) return steps.map(() => ({ errorCode: outcome.error, offset: -1 }))
    assert(outcome.firstOffset === firstOffset, 'receipts name the offsets of their records')
    this.replicated = new Promise((resolve) => {
      const onAck = (_slot: number, errorCode: number) => {
        if (errorCode !== NONE) onDoubt()
        resolve(errorCode)
      }
      const deadlineMs = clock.monotonicMs() + REPLICATION_MS
      replica.writes.awaitReplication(outcome.lastOffset, deadlineMs, { onAck }, 0)
    })
    return steps.map((step, at) => {
      replay(step, outcome.firstOffset + at, nowMs)
      return { errorCode: NONE, offset: outcome.firstOffset + at }
    })
  }
}

function* batchesIn(bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
    yield bytes.subarray(at, at + batchSizeAt(bytes, at))
  }
}

function bytesOf({ id, key, value, headers }: Step): number {
  const headerBytes = headers.reduce(
    (sum, one) => sum + one.key.length + (one.value?.length ?? 0),
    0,
  )
  return STEP_OVERHEAD_BYTES + id.length + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes
}
