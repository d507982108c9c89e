/**
 * Schedules decoding jobs on a few processes, so that no user waits for another user's records.
 *
 * Each lane runs one job at a time, and lanes take turns. A single record can take seconds and
 * cannot be interrupted, so only some of the processes may be held by slow jobs. Any further slow
 * job gives up its process as soon as another lane needs it, and starts again later.
 */
import type { Timer } from '../../base/clock.ts'
import type { Analysis, AnalysisResult } from '../../kafka/registry/analysis-types.ts'
import type { Transport } from '../../libraries/schemas/rest-types.ts'
import type { Template } from '../api/subjects.ts'
import { tooMany } from '../server/fair-shares.ts'
import { DecoderProcess, type DecoderProcessDeps, DecodingError } from './decoder-process.ts'
import type { Encoding, Job, JobResult, SchemaJob, Templating } from './jobs.ts'

const PROCESSES_MAX = 4
const SLOW_JOBS_MAX = 2
const SLOW_MS = 1000
const REVIEW_MS = 100
/** A job normally ends by itself within this time, which spares the next request a restart. */
const CANCEL_GRACE_MS = 150
const QUEUED_PER_LANE_MAX = 256

export type Work = Omit<Job, 'sources'>

type AnyWork = Work | { analysis: Analysis } | Encoding | Templating

type ResultOf<W> = W extends Work
  ? JobResult
  : W extends Encoding
    ? Buffer | null
    : W extends Templating
      ? Template[]
      : AnalysisResult

/** Only the size limit of a batch bounds a page. Any other job may be slow. */
function kindOf(work: AnyWork): 'page' | 'search' | 'schema' {
  if (!('filter' in work)) return 'schema'
  return work.filter.trim() === '' ? 'page' : 'search'
}

export interface DecoderPoolDeps extends DecoderProcessDeps {
  /** The directory in `http.schemas.directory`. */
  readonly directory: string | null
}

interface Task {
  readonly lane: string
  readonly job: Job | SchemaJob
  readonly registry: Transport | undefined
  state: 'normal' | 'slow' | 'cancelled'
  resolve(result: unknown): void
  reject(error: unknown): void
}

interface Worker {
  readonly process: DecoderProcess
  task?: Task | undefined
  timer?: Timer | undefined
  lastLane?: string
}

export class DecoderPool {
  readonly #deps: DecoderPoolDeps
  readonly #workers: readonly Worker[]
  /** The waiting tasks of each lane. The lane whose turn comes next is first. */
  readonly #lanes = new Map<string, Task[]>()
  #isClosed = false

  constructor(deps: DecoderPoolDeps) {
    this.#deps = deps
    this.#workers = Array.from({ length: PROCESSES_MAX }, () => ({
      process: new DecoderProcess(deps),
    }))
  }

  /** Rejects with HttpError, or with the signal's reason as soon as it is aborted. */
  async run<W extends AnyWork>(
    work: W,
    account: string,
    signal: AbortSignal,
    registry?: Transport,
  ): Promise<ResultOf<W>> {
    signal.throwIfAborted()
    if (this.#isClosed) throw new DecodingError('the node is stopping')
    // A user's pages do not wait for the same user's searches either.
    const lane = `${kindOf(work)} ${account}`
    const queue = this.#lanes.get(lane) ?? []
    if (queue.length >= QUEUED_PER_LANE_MAX) throw tooMany('This user is reading too many records')
    let onAbort = () => {}
    const sources = { directory: this.#deps.directory, registryScope: registry ? account : null }
    return new Promise<ResultOf<W>>((resolve, reject) => {
      const task: Task = {
        lane,
        job: { ...work, sources },
        registry,
        state: 'normal',
        resolve,
        reject,
      }
      onAbort = () => {
        reject(signal.reason)
        this.#cancel(task)
      }
      signal.addEventListener('abort', onAbort)
      this.#lanes.set(lane, [...queue, task])
      this.#proceed()
    }).finally(() => signal.removeEventListener('abort', onAbort))
  }

  close(): void {
    this.#isClosed = true
    const waiting = [...this.#lanes.values()].flat()
    this.#lanes.clear()
    for (const task of waiting) task.reject(new DecodingError('the node is stopping'))
    for (const { process } of this.#workers) process.stop('the node is stopping')
  }

  #cancel(task: Task): void {
    task.state = 'cancelled'
    const worker = this.#workers.find((one) => one.task === task)
    if (worker !== undefined) {
      this.#after(worker, CANCEL_GRACE_MS, () => worker.process.stop('the request was cancelled'))
      return
    }
    this.#setQueue(task.lane, this.#lanes.get(task.lane)?.filter((one) => one !== task) ?? [])
    this.#proceed()
  }

  /** Also moves the lane to the end of the line. */
  #setQueue(lane: string, tasks: Task[]): void {
    this.#lanes.delete(lane)
    if (tasks.length > 0) this.#lanes.set(lane, tasks)
  }

  get #hasRoomForSlowJob(): boolean {
    return this.#workers.filter(({ task }) => task?.state === 'slow').length < SLOW_JOBS_MAX
  }

  /** Whether a job that is not known to be slow waits for a process. */
  get #isNeeded(): boolean {
    return [...this.#lanes].some(
      ([lane, [task]]) => task!.state === 'normal' && !this.#isRunning(lane),
    )
  }

  #isRunning(lane: string): boolean {
    return this.#workers.some(({ task }) => task?.lane === lane)
  }

  #proceed(): void {
    for (const [lane, [task, ...rest]] of [...this.#lanes]) {
      const idle = this.#workers.filter((one) => one.task === undefined)
      if (idle.length === 0) return
      if (this.#isRunning(lane)) continue
      if (task!.state === 'slow' && !this.#hasRoomForSlowJob) continue
      this.#setQueue(lane, rest)
      const worker =
        idle.find(({ lastLane, process }) => lastLane === lane && process.isStarted) ??
        idle.find(({ process }) => process.isStarted)
      void this.#execute(worker ?? idle[0]!, task!)
    }
  }

  async #execute(worker: Worker, task: Task): Promise<void> {
    let isPostponed = false
    worker.task = task
    worker.lastLane = task.lane
    const review = () => {
      const hasRoom = this.#hasRoomForSlowJob
      isPostponed = !hasRoom && this.#isNeeded
      if (hasRoom || isPostponed) task.state = 'slow'
      else this.#after(worker, REVIEW_MS, review)
      if (isPostponed) worker.process.stop('it was postponed')
    }
    const onStart = () => {
      if (task.state === 'normal' && kindOf(task.job) !== 'page')
        this.#after(worker, SLOW_MS, review)
    }
    try {
      task.resolve(await worker.process.run(task.job, task.registry, onStart))
    } catch (error) {
      if (!isPostponed || this.#isClosed) task.reject(error)
      else this.#lanes.set(task.lane, [task, ...(this.#lanes.get(task.lane) ?? [])])
    }
    worker.timer?.cancel()
    worker.task = undefined
    // The lane has had its turn, so those that waited meanwhile come first.
    if (!isPostponed) this.#setQueue(task.lane, this.#lanes.get(task.lane) ?? [])
    this.#proceed()
  }

  #after(worker: Worker, delayMs: number, act: () => void): void {
    worker.timer?.cancel()
    worker.timer = this.#deps.clock.after(delayMs, act)
  }
}
