/**
 * Connects the ends of a partition's jobs (endings.ts) to its log, to the share groups that must
 * skip the cancelled ones, and to the clients that wait for outcomes.
 *
 * Invariants: only a replicated end is shown to a client. A cancellation that groups must apply is
 * appended only at an offset that the checkpoint's mark covers.
 */
import type { Clock } from '../../../../base/clock.ts'
import { NONE } from '../../../../base/wire/errors.ts'
import {
  type JobOperation,
  type JobResult,
  type JobStatus,
  OPERATIONS_MAX,
  REMOVED,
  UNKNOWN,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import type { LedPartition } from '../leader/led-partition.ts'
import { AVAILABLE, NO_CAUSE, type StateBatch } from '../state-batches.ts'
import { countAll } from './backlog-by-key.ts'
import type { IndexedJob } from './job-index.ts'
import type { Jobs } from './jobs.ts'
import { type OutcomeSource, type OutcomeWatches, unfinished } from './outcome-watches.ts'
import type { Progress } from './progress.ts'
import { ENDED, KEY_CANCELLED, type Step, stepOf } from './records.ts'
import type { Appended, QueueReplica, StepLog } from './step-log.ts'

export interface PartitionEndsDeps {
  readonly clock: Clock
  readonly replica: QueueReplica
  readonly jobs: Jobs
  readonly log: StepLog
  readonly watches: OutcomeWatches
  /** Returns the share-partitions of the queue's groups that are in use, by group. */
  shares(): Map<string, LedPartition>
  /** Adds a batch to the checkpoint's state. Resolves with false if that has failed. */
  storeMark(mark: StateBatch): Promise<boolean>
}

/** One write of the mark allows cancellations at this many offsets. */
const MARK_OFFSETS = 100_000
const RESPONSE_BYTES = 4 * 1024 * 1024

export class PartitionEnds implements OutcomeSource {
  readonly #deps: PartitionEndsDeps
  #markedTo = 0

  constructor(deps: PartitionEndsDeps) {
    this.#deps = deps
  }

  /** True if the cancellations of one request can be appended now. */
  get isMarked(): boolean {
    return this.#deps.replica.logEndOffset + OPERATIONS_MAX < this.#markedTo
  }

  /** Tells later leaders to scan the log before they deliver, until the checkpoint is past it. */
  async mark(): Promise<void> {
    if (this.isMarked) return
    const firstOffset = this.#deps.replica.logEndOffset
    const lastOffset = firstOffset + MARK_OFFSETS
    const state = { deliveryState: AVAILABLE, deliveryCount: 0, dueMs: 0, cause: NO_CAUSE }
    const isStored = await this.#deps.storeMark({ firstOffset, lastOffset, ...state, holder: '' })
    if (isStored) this.#markedTo = Math.max(this.#markedTo, lastOffset)
  }

  /** Lets the groups deliver, because the log has no cancellations that are still unread. */
  onComplete(): void {
    const { cancellations } = this.#deps.jobs.endings
    cancellations.isComplete = true
    const keyIds = new Set([...cancellations.jobs.values(), ...cancellations.keys.keys()])
    for (const led of this.#deps.shares().values()) led.onCancelled(keyIds)
  }

  /** Appends any steps, and passes on the ends among them. */
  append(steps: readonly Step[]): Appended[] {
    const { jobs, log, watches, shares } = this.#deps
    const results = log.append(steps)
    const ends = steps.filter(
      ({ kind }, at) =>
        (kind === ENDED || kind === KEY_CANCELLED) && results[at]!.errorCode === NONE,
    )
    if (ends.length === 0) return results
    const { cancellations } = jobs.endings
    const ids = ends.map(({ id }) => id)
    const replicated = log.replicated.then((errorCode) => {
      if (errorCode !== NONE) return false
      if (cancellations.unreplicated === replicated) cancellations.unreplicated = undefined
      watches.onEnded(this, ids.includes('') ? undefined : ids)
      return true
    })
    const keyIds = new Set(ends.flatMap(({ keyId }) => (keyId < 0 ? [] : keyId)))
    if (keyIds.size === 0) return results
    cancellations.unreplicated = replicated
    for (const led of shares().values()) led.onCancelled(keyIds)
    return results
  }

  /** A job is running if any group runs it, and finished if all have finished it. */
  stateOf({ offset, keyId }: IndexedJob, progress: Progress | undefined) {
    const shares = this.#deps.shares()
    const states = (progress?.ofEach ?? []).map((stored) => {
      const current = shares.get(stored.groupIds[0]!)?.state?.stateOf(offset, keyId)
      return current ?? (stored.isFinished(offset, keyId) ? 'finished' : stored.stateOf(offset, 0))
    })
    if (states.includes('running')) return 'running'
    return states.length > 0 && states.every((one) => one === 'finished') ? 'finished' : 'waiting'
  }

  /**
   * Appends the step during the call, and then finishes counting. The result has the bound as its
   * offset, and the counts of the group with the most jobs. Returns an error code if it fails.
   */
  async cancelKey(operation: JobOperation, progress: Progress): Promise<JobResult | number> {
    const { clock, replica, jobs, shares } = this.#deps
    const keyId = keyIdOf(operation.key)
    const { logEndOffset } = replica
    const offset = operation.offset < 0 ? logEndOffset : Math.min(operation.offset, logEndOffset)
    const delayed = jobs.index.countDelayed(keyId, offset)
    const counting = (progress.hasGroups ? progress.ofEach : [progress]).map((own) => {
      const led = shares().get(own.groupIds[0]!)
      return countAll({ clock, replica, endings: jobs.endings, progress: own, led }, keyId, offset)
    })
    const step = stepOf(KEY_CANCELLED, '', { keyId, jobOffset: offset, status: REMOVED })
    const [appended] = operation.isPreview ? [] : this.append([step])
    let [removed, aborted] = [delayed, 0]
    for (const counts of await Promise.all(counting)) {
      if (typeof counts === 'number') return counts
      const waiting = delayed + counts.waiting + counts.retrying
      if (waiting + counts.running > removed + aborted)
        [removed, aborted] = [waiting, counts.running]
    }
    const errorCode = appended?.errorCode ?? NONE
    return { errorCode, existed: removed + aborted > 0, offset, removed, aborted }
  }

  hasEnded(id: string): boolean {
    return (this.#deps.jobs.index.get(id)?.endOffset ?? 0) >= 0
  }

  async readOutcomes(ids: readonly string[]): Promise<(JobStatus | undefined)[]> {
    const { clock, replica, jobs, log } = this.#deps
    if (!log.isLeading) return ids.map(unfinished)
    const nowMs = clock.nowMs()
    const replicatedTo = replica.reads.readLimit('uncommitted')
    const found = ids.map((id) => {
      const job = jobs.index.get(id)
      if (job === undefined || job.keepMs === 0) return undefined
      return job.endOffset >= 0 && nowMs > job.timeMs + job.keepMs ? undefined : job
    })
    const isReadable = (offset: number) => offset >= 0 && offset < replicatedTo
    const steps = await log.lookUp(found.map((job) => job?.endOffset ?? -1).filter(isReadable))
    let leftBytes = RESPONSE_BYTES
    return ids.map((id, at) => {
      const job = found[at]
      const step = job && steps.get(job.endOffset)
      if (job === undefined || step === 'gone') return { ...unfinished(id), status: UNKNOWN }
      const own = { ...unfinished(id), partition: replica.index, offset: job.offset }
      if (!isReadable(job.endOffset) || step === 'unreadable') return own
      if (step === undefined || leftBytes <= 0) return undefined
      leftBytes -= step.value?.length ?? 0
      return { ...own, status: step.status, endedMs: job.timeMs, value: step.value }
    })
  }
}
