/**
 * A partition of a job queue during one leader epoch. It serves QueueJobs, queues the delayed jobs
 * and ticks that are due, and tells retention what to keep (decision 28).
 *
 * Invariants: the state is the replay of the log from a checkpoint, so if an append is in doubt,
 * this object is closed and its successor scans the log. Responses, the checkpoint and the
 * retention hold depend only on steps that are replicated.
 */
import type { Clock } from '../../../../base/clock.ts'
import type { Logger } from '../../../../base/logger.ts'
import { RepeatedLine } from '../../../../base/repeated-line.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  errorName,
  GROUP_ID_NOT_FOUND,
  KAFKA_STORAGE_ERROR,
  NONE,
  NOT_ENOUGH_REPLICAS,
  POLICY_VIOLATION,
} from '../../../../base/wire/errors.ts'
import {
  CANCEL_JOB,
  CANCEL_KEY,
  type JobOperation,
  type JobResult,
  tickIdOf,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import type { HeldSegment, RetentionHold } from '../../../../storage/log/retention.ts'
import type { Failure } from '../../../api/spec.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'
import type { LedPartition } from '../leader/led-partition.ts'
import { loadState } from '../leader/load-state.ts'
import type { ShareProbe } from '../leader/probe.ts'
import {
  INITIALIZE,
  operation,
  type ShareStateClient,
  type StateOperation,
  SUMMARIZE,
  WRITE,
} from '../operations.ts'
import type { ShareKey } from '../records.ts'
import { Backlog } from './backlog.ts'
import { TOO_MANY } from './endings.ts'
import type { HeldCensus } from './held-bytes.ts'
import type { IndexedJob } from './job-index.ts'
import { Jobs, UNREPORTED_MAX } from './jobs.ts'
import type { OutcomeWatches } from './outcome-watches.ts'
import { PartitionEnds } from './partition-ends.ts'
import { Progress } from './progress.ts'
import { SCHEDULED, type Step, TICKED } from './records.ts'
import { type QueueReplica, StepLog } from './step-log.ts'

export interface QueueSettings {
  /** `queue.enable` */
  readonly isEnabled: boolean
  /** If false, retention keeps only the delayed jobs and schedules. */
  readonly keepsJobs: boolean
  readonly indexedJobsMax: number
  readonly holdBytesMax: number
  /** The groups that name the topic in `share.topics`. */
  readonly groups: readonly string[]
}

export interface QueuePartitionDeps {
  readonly clock: Clock
  readonly timers: Timers
  readonly logger: Logger
  readonly probe: ShareProbe
  readonly states: ShareStateClient
  readonly replica: QueueReplica
  readonly watches: OutcomeWatches
  readonly upkeepMs: number
  settings(): QueueSettings
  /** Whether the cluster's feature level allows the steps that end jobs. */
  mayEndJobs(): boolean
  /** Returns the share-partitions of the queue's groups that are in use, by group. */
  shares(): Map<string, LedPartition>
  /** Returns the share groups that are fetching from the partition. */
  readers(): Iterable<string>
  /** Whether a group has workers for the queue, and is not paused. Undefined if that is unknown. */
  isRunning(groupId: string): Promise<boolean | undefined>
  /** Called when the partition must be opened again. */
  onDoubt(): void
}

/** The checkpoint is the start offset of a share group that no client can name. */
export const CHECKPOINT_GROUP = ''
const RETRY_MS = 50
const POSTPONE_MS = 10_000
const STEPS_PER_TURN = 500
/** Timers are monotonic, so the wall clock is checked this often while a job waits. */
const WAIT_MS_MAX = 1000
/** Waiting records are appended again if a scan would read this much more than them. */
const SPAN_FACTOR = 4
const SPAN_RECORDS_MIN = 100_000

const LOADING: Failure = {
  errorCode: COORDINATOR_LOAD_IN_PROGRESS,
  message: 'The leader is loading the delayed jobs of the partition.',
}
export const NO_PROGRESS: Failure = {
  errorCode: COORDINATOR_NOT_AVAILABLE,
  message: 'The coordinator of a share group is not available.',
}

export class QueuePartition {
  readonly jobs = new Jobs()
  readonly ends: PartitionEnds
  readonly replica: QueueReplica
  readonly #backlog: Backlog
  readonly #deps: QueuePartitionDeps
  readonly #log: StepLog
  readonly #key: ShareKey
  readonly #leaderEpoch: number
  readonly #loading = new ScheduledTask(() => void this.#load())
  readonly #upkeep = new ScheduledTask(() => void this.#keepUp())
  readonly #moving = new ScheduledTask(() => void this.#move())
  readonly #blockedLine = new RepeatedLine()
  readonly #readers = new Set<string>()
  /** `unused` means that the partition has no steps and no checkpoint. */
  #phase: 'loading' | 'unused' | 'ready' | 'closed' = 'loading'
  #checkpoint = { stateEpoch: -1, offset: 0 }
  #hold = { offset: 0, firmOffset: 0, groups: '' }
  /** The waiting records in this range are being appended again. */
  #carry = { fromOffset: 0, toOffset: 0 }
  #isMoving = false

  constructor(deps: QueuePartitionDeps) {
    const { clock, replica, timers, onDoubt } = deps
    this.#deps = deps
    this.replica = replica
    this.#leaderEpoch = replica.leaderEpoch
    this.#key = { groupId: CHECKPOINT_GROUP, topicId: replica.topicId, partition: replica.index }
    this.#backlog = new Backlog({
      clock,
      replica,
      bytesMax: () => deps.settings().holdBytesMax,
      filter: async () => this.#backlog.unfinished && (await this.#readGroups(true))?.filter,
    })
    this.#log = new StepLog({
      clock,
      replica,
      replay: (...step) => this.jobs.replay(...step),
      onDoubt: () => this.#phase !== 'closed' && onDoubt(),
    })
    this.ends = new PartitionEnds({
      ...deps,
      jobs: this.jobs,
      log: this.#log,
      storeMark: (mark) => this.#writeCheckpoint({ batches: [mark] }),
    })
    timers.set(this.#loading, 0)
  }

  /** Once false, it stays false, because work stops as soon as it sees that. */
  get isOpen(): boolean {
    if (this.#phase !== 'closed' && !this.#log.isLeading) this.close()
    return this.#phase !== 'closed'
  }

  /** Returns an error unless `jobs` is complete. */
  get whyUnloaded(): Failure | undefined {
    return this.isOpen && this.#phase !== 'loading' ? undefined : LOADING
  }

  get hold(): RetentionHold {
    const { groups, keepsJobs } = this.#deps.settings()
    const { offset, firmOffset } = this.#hold
    const onHeld = (segments: readonly HeldSegment[]) => {
      this.#backlog.held = segments
      const startOffset = this.#backlog.unfinished?.startOffset ?? 0
      void this.#backlog.counts.measure(segments, startOffset).then(() => this.#applyLimit())
    }
    if (!keepsJobs) return { offset: firmOffset, onHeld, isMovable: true }
    return { offset: groups.join() === this.#hold.groups ? offset : 0, onHeld }
  }

  /** The backlog as a fraction of `queue.retention.hold.bytes`. Above 1, new jobs are rejected. */
  get holdRatio(): number {
    const { bytes, counts } = this.#backlog
    return Math.max(bytes, counts.unremovedBytes) / Math.max(1, this.#deps.settings().holdBytesMax)
  }

  /** Returns undefined unless the groups' progress is what keeps the held segments. */
  get census(): HeldCensus | undefined {
    const { counts, unfinished, bytes: unfinishedBytes } = this.#backlog
    // The steps below this offset are not needed to rebuild the delayed jobs and schedules.
    const endOffset = Math.min(counts.endOffset, this.#hold.firmOffset)
    return unfinished && { endOffset, unfinishedBytes, groupIds: unfinished.groupIds }
  }

  #applyLimit(): void {
    if (!this.isOpen) return
    const { topic, index, writes } = this.replica
    const whyFull = this.#backlog.whyFull(topic, index, this.#deps.settings().holdBytesMax)
    if (whyFull !== undefined && writes.whyFull === undefined) this.#logExceeded()
    writes.whyFull = whyFull
  }

  close(): void {
    if (this.#phase !== 'closed') this.replica.writes.whyFull = undefined
    this.#phase = 'closed'
    this.#deps.watches.onClosed(this.ends)
    for (const task of [this.#loading, this.#upkeep, this.#moving]) this.#deps.timers.cancel(task)
  }

  /** Called if the topic is no longer a queue. */
  abandon(): void {
    if (this.isOpen) this.#drop(() => true)
    this.close()
  }

  async perform(operations: readonly JobOperation[]): Promise<JobResult[] | Failure> {
    const needsProgress = (one: JobOperation) => this.jobs.needsProgress(one)
    const needsMark = (one: JobOperation) =>
      (one.kind === CANCEL_KEY || one.kind === CANCEL_JOB) && !one.isPreview && needsProgress(one)
    if (operations.some(needsMark)) {
      if (this.#phase === 'unused') return this.#startUsing()
      await this.ends.mark()
    }
    const isRead = operations.some(needsProgress)
    const progress = isRead ? await this.#readProgress(true) : undefined
    if (isRead && progress === undefined) return NO_PROGRESS
    // A delayed job may have been queued meanwhile.
    if (!(isRead && this.ends.isMarked) && operations.some(needsMark)) return NO_PROGRESS
    const results =
      this.whyUnloaded ??
      (operations[0]?.kind === CANCEL_KEY
        ? await this.#cancelKey(operations[0], progress!)
        : this.#decide(operations, progress))
    if (!Array.isArray(results)) return results
    const errorCode = await this.#log.replicated
    return errorCode === NONE ? results : { errorCode, message: errorName(errorCode) }
  }

  /** A later leader looks for steps only if there is a checkpoint. */
  #startUsing(): Failure {
    this.#phase = 'loading'
    void this.#load(true)
    return LOADING
  }

  get #cancellationRoom(): number {
    return this.#deps.settings().indexedJobsMax - this.jobs.endings.cancellations.size
  }

  async #cancelKey(operation: JobOperation, progress: Progress): Promise<JobResult[] | Failure> {
    if (this.#cancellationRoom <= 0) return [TOO_MANY.result]
    const result = await this.ends.cancelKey(operation, progress)
    return typeof result === 'number' ? { errorCode: result, message: errorName(result) } : [result]
  }

  #decide(operations: readonly JobOperation[], progress: Progress | undefined) {
    const { clock, settings, timers } = this.#deps
    const { earliestOffset } = this.replica
    const { whyFull } = this.replica.writes
    const { indexedJobsMax } = settings()
    const cancellationRoom = this.#cancellationRoom
    const stateOf = (job: IndexedJob) => this.ends.stateOf(job, progress)
    const constant = { earliestOffset, progress, whyFull, cancellationRoom, stateOf }
    const results: JobResult[] = []
    const pending = new Map<string, { readonly step: Step; readonly at: number }>()
    const append = () => {
      const steps = [...pending.values()]
      for (const [i, appended] of this.ends.append(steps.map(({ step }) => step)).entries()) {
        results[steps[i]!.at] = { ...results[steps[i]!.at]!, ...appended }
      }
      pending.clear()
    }
    for (const one of operations) {
      if (pending.has(one.id)) append()
      const room = indexedJobsMax - this.jobs.index.size - pending.size
      const situation = { ...constant, nowMs: clock.nowMs(), room }
      const { result, step } = this.jobs.decide(one, situation)
      if (step !== undefined && this.#phase === 'unused') return this.#startUsing()
      if (step !== undefined) pending.set(one.id, { step, at: results.length })
      results.push(result)
    }
    append()
    if (!this.#isMoving) this.#arm(timers)
    return results
  }

  async #load(isCreated = false): Promise<void> {
    const { states, timers } = this.#deps
    const { highWatermark: startOffset } = this.replica
    const kind = isCreated ? INITIALIZE : SUMMARIZE
    const fields = { startOffset, wantsBatches: true }
    const { errorCode, batches } = await states.perform(operation(kind, this.#key, fields))
    const isUnmarked = errorCode === GROUP_ID_NOT_FOUND || (errorCode === NONE && !batches.length)
    if (isUnmarked && this.isOpen) this.ends.onComplete()
    const isScanned = errorCode === NONE && this.isOpen && (await this.#scan())
    if (!this.isOpen) return
    if (!isScanned && errorCode !== GROUP_ID_NOT_FOUND) return timers.set(this.#loading, RETRY_MS)
    this.#phase = isScanned ? 'ready' : 'unused'
    if (isScanned) this.ends.onComplete()
    this.#arm(timers)
    timers.set(this.#upkeep, 0)
  }

  /** Returns false if it could not start. */
  async #scan(): Promise<boolean> {
    const { clock, states, timers, replica } = this.#deps
    const settings = () => ({ offsetReset: 'earliest', isolation: 'uncommitted' }) as const
    const loaded = await loadState({ clock, states, key: this.#key, replica, settings })
    if (loaded.errorCode !== NONE) return false
    this.#checkpoint = { stateEpoch: loaded.stateEpoch, offset: loaded.startOffset }
    // The steps of earlier leaders above the high watermark will be committed too.
    const endOffset = replica.logEndOffset
    let offset = loaded.startOffset
    let sizeMax = this.#deps.settings().indexedJobsMax
    while (this.isOpen && offset < Math.min(endOffset, replica.logEndOffset)) {
      const from = offset
      offset = await this.#log.scan(from)
      // One unfinished job keeps the checkpoint in front of any number of finished ones.
      const progress = this.jobs.index.size > sizeMax && (await this.#readProgress(true))
      if (progress) {
        this.jobs.forgetFinished(progress, replica.earliestOffset, clock.nowMs())
        sizeMax = Math.max(sizeMax, this.jobs.index.size * 1.5)
      }
      const pauseMs = offset > from ? 0 : RETRY_MS
      await new Promise<void>((resume) => timers.set(new ScheduledTask(resume), pauseMs))
    }
    return true
  }

  #arm(timers: Timers, pauseMs = 0): void {
    const isCarrying = this.#carry.fromOffset < this.#carry.toOffset
    if (!this.isOpen || (this.jobs.waitingCount === 0 && !isCarrying)) return
    const waitMs = isCarrying ? 0 : this.jobs.nextDueMs - this.#deps.clock.nowMs()
    timers.set(this.#moving, Math.max(pauseMs, Math.min(waitMs, WAIT_MS_MAX - RETRY_MS)))
  }

  /** Queues the jobs that are due, or else carries old waiting records to the end of the log. */
  async #move(): Promise<void> {
    const { clock, timers } = this.#deps
    this.#isMoving = true
    const due = this.jobs.dueOffsets(clock.nowMs(), STEPS_PER_TURN)
    const offsets = due.length > 0 ? due : this.#nextToCarry()
    const found = await this.#log.lookUp(offsets)
    const needsProgress = (one: Step | string) =>
      typeof one !== 'string' && this.jobs.needsProgressToFire(one)
    const isAsked = due.length > 0 && found.values().some(needsProgress)
    const progress = isAsked ? await this.#readProgress(true) : undefined
    if (!this.isOpen) return
    const situation = {
      nowMs: clock.nowMs(),
      earliestOffset: this.replica.earliestOffset,
      progress,
    }
    const ids = new Set<string>()
    const errors = new Map<number, number>()
    const moved: { readonly step: Step; readonly offset: number }[] = []
    for (const [offset, stored] of found) {
      const current = typeof stored === 'string' ? undefined : this.jobs.current(stored, offset)
      const jobId = due.length > 0 && current?.kind === SCHEDULED ? tickIdOf(current) : undefined
      // A later turn decides a tick whose job may have finished, or whose ID was just taken.
      if (jobId !== undefined && (ids.has(jobId) || (!progress && needsProgress(current!))))
        continue
      if (jobId !== undefined) ids.add(jobId)
      const step = current && due.length > 0 ? this.jobs.fire(current, situation) : current
      // A delayed job has been accepted already, but a tick is a new job.
      if (step?.kind === TICKED && this.replica.writes.whyFull !== undefined) {
        errors.set(offset, POLICY_VIOLATION)
      } else if (step !== undefined) moved.push({ step, offset })
      if (due.length === 0) this.#carry.fromOffset = offset + 1
    }
    const results = this.#log.append(moved.map(({ step }) => step))
    for (const [at, { offset }] of moved.entries()) errors.set(offset, results[at]!.errorCode)
    for (const [offset, stored] of found) {
      if (stored === 'unreadable') errors.set(offset, KAFKA_STORAGE_ERROR)
    }
    if (due.length > 0) this.#onBlocked([...errors].filter(([, errorCode]) => errorCode !== NONE))
    if ([...found.values()].includes('gone')) this.#drop((offset) => found.get(offset) === 'gone')
    await this.#log.replicated
    this.#isMoving = false
    const hasMoved = results.some(({ errorCode }) => errorCode === NONE)
    this.#arm(timers, hasMoved ? 0 : RETRY_MS)
  }

  #nextToCarry(): number[] {
    const { fromOffset, toOffset } = this.#carry
    if (fromOffset >= toOffset) return []
    const offsets = this.jobs
      .waitingOffsets(fromOffset, STEPS_PER_TURN)
      .filter((one) => one < toOffset)
    if (offsets.length === 0) this.#carry.fromOffset = toOffset
    return offsets
  }

  /** Reports the due records that could not be queued, each with its offset and its error. */
  #onBlocked(failed: readonly (readonly [offset: number, errorCode: number])[]): void {
    if (failed.length === 0 || !this.isOpen) return
    const { clock, logger } = this.#deps
    // Without enough replicas no other record can be appended either, and the order must stay.
    const own = failed.flatMap(([offset, code]) => (code === NOT_ENOUGH_REPLICAS ? [] : offset))
    if (own.length > 0) this.jobs.postpone(own, clock.nowMs() + POSTPONE_MS)
    this.#blockedLine.write(clock, () => {
      logger.warn('Failed to queue delayed jobs that are due; still retrying', {
        event: 'queue.delayed_jobs_blocked',
        ...this.#logFields(),
        records: failed.length,
        error: errorName(failed[0]![1]),
      })
    })
  }

  #drop(isGone: (offset: number) => boolean): void {
    const records = this.jobs.drop(isGone)
    if (records === 0) return
    this.#deps.probe.deleted += records
    this.#deps.logger.warn('Delayed jobs or schedules were deleted before they were due', {
      event: 'queue.delayed_jobs_deleted',
      ...this.#logFields(),
      records,
    })
  }

  /** Forgets finished jobs, and advances the checkpoint and the retention hold. */
  async #keepUp(): Promise<void> {
    const { timers, upkeepMs, settings } = this.#deps
    const { groups, isEnabled, keepsJobs } = settings()
    const progress = await this.#readProgress(!this.jobs.isEmpty)
    if (this.whyUnloaded !== undefined) return
    const { earliestOffset, highWatermark } = this.replica
    if (this.jobs.firstOffset < earliestOffset) this.#drop((offset) => offset < earliestOffset)
    const isSettled = progress !== undefined && this.#settleFinished(progress)
    const waitingOffset = Math.min(highWatermark, ...this.jobs.waitingOffsets(0, 1))
    const firmOffset = Math.min(highWatermark, this.jobs.firmOffset)
    const startOffset = Math.min(highWatermark, this.jobs.firstOffset)
    if ((await this.#log.replicated) !== NONE || this.whyUnloaded !== undefined) return
    if (isSettled) {
      const isHeld = progress.hasGroups || isEnabled
      const offset = isHeld ? progress.startOffset : firmOffset
      this.#hold = { offset: Math.min(offset, firmOffset), firmOffset, groups: groups.join() }
      const { slowestGroup, groupIds } = progress
      this.#backlog.unfinished =
        isHeld && keepsJobs ? { startOffset: offset, slowestGroup, groupIds } : undefined
    }
    this.#applyLimit()
    this.#planCarry(waitingOffset, progress?.startOffset ?? 0)
    timers.set(this.#upkeep, progress === undefined || isSettled ? upkeepMs : WAIT_MS_MAX)
    if (this.#phase !== 'ready' || startOffset <= this.#checkpoint.offset) return
    if (await this.#writeCheckpoint({ startOffset })) this.#checkpoint.offset = startOffset
  }

  /** Returns false if some finished jobs still lack their outcomes. */
  #settleFinished(progress: Progress): boolean {
    const { clock, shares, mayEndJobs } = this.#deps
    const moment = { progress, earliestOffset: this.replica.earliestOffset, nowMs: clock.nowMs() }
    const unreported = this.jobs.forgetFinished(progress, moment.earliestOffset, moment.nowMs)
    const used = shares()
    this.jobs.endings.forget(moment, (group, ...key) => !!used.get(group)?.state?.isClearOf(...key))
    if (!mayEndJobs()) return true
    const isAppended = this.ends.append(unreported).every(({ errorCode }) => errorCode === NONE)
    return isAppended && unreported.length < UNREPORTED_MAX
  }

  async #writeCheckpoint(changes: Partial<StateOperation>): Promise<boolean> {
    const epochs = { stateEpoch: this.#checkpoint.stateEpoch, leaderEpoch: this.#leaderEpoch }
    const write = operation(WRITE, this.#key, { ...epochs, ...changes })
    return (await this.#deps.states.perform(write)).errorCode === NONE
  }

  /** Waiting records must make neither a scan much longer nor retention keep much else. */
  #planCarry(firmOffset: number, unfinishedOffset: number): void {
    const { waitingCount } = this.jobs
    const { logEndOffset } = this.replica
    if (waitingCount === 0 || this.#carry.fromOffset < this.#carry.toOffset) return
    const span = logEndOffset - firmOffset
    const { heldBytes } = this.#backlog
    const isHolding = heldBytes > 0 && firmOffset < unfinishedOffset
    const isOver = heldBytes > this.#deps.settings().holdBytesMax
    const factor = isOver ? 1.1 : isHolding ? 2 : SPAN_FACTOR
    const spanMax = factor * waitingCount + (isOver || isHolding ? 0 : SPAN_RECORDS_MIN)
    // In an ordinary topic, they move once each time that retention has waited for them.
    if (heldBytes > 0 && !this.#deps.settings().keepsJobs) this.#backlog.held = []
    else if (span <= spanMax) return
    this.#carry = { fromOffset: firmOffset, toOffset: logEndOffset }
    if (!this.#isMoving) this.#arm(this.#deps.timers)
  }

  async #readProgress(isForIds: boolean): Promise<Progress | undefined> {
    const progress = await this.#readGroups(isForIds)
    return isForIds ? progress?.withStopped(this.#deps.isRunning) : progress
  }

  /** Workers that may not set `share.topics` count only if the queue has no other group. */
  async #readGroups(wantsBatches: boolean): Promise<Progress | undefined> {
    const { states, settings, readers } = this.#deps
    const read = (groups: Iterable<string>) => {
      const keys = Array.from(groups, (groupId) => ({ ...this.#key, groupId }))
      return Progress.read(states, keys, wantsBatches)
    }
    const progress = await read(new Set([...settings().groups, this.replica.topic]))
    if (progress?.hasGroups !== false) return progress
    const former = new Set(this.#readers)
    for (const group of readers()) {
      this.#readers.add(group)
      former.delete(group)
    }
    const ofReaders = await read(this.#readers)
    if (ofReaders === undefined) return undefined
    // A former reader without progress has been deleted.
    for (const group of former) this.#readers.delete(group)
    for (const group of ofReaders.groupIds) this.#readers.add(group)
    return ofReaders
  }

  #logExceeded(): void {
    this.#deps.logger.warn(
      'Unfinished jobs exceed queue.retention.hold.bytes; rejecting new jobs',
      {
        event: 'queue.retention_hold_exceeded',
        ...this.#logFields(),
        group: this.#backlog.unfinished?.slowestGroup,
        heldBytes: this.#backlog.bytes,
      },
    )
  }

  #logFields() {
    return { topic: this.replica.topic, partition: this.replica.index }
  }
}
