/**
 * The state machine of the delayed jobs, job IDs and schedules in one partition. It is synchronous
 * and does no I/O. Only `replay` changes the jobs and schedules. Claims and confirmations are
 * not stored.
 */

import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../../../base/wire/errors.ts'
import {
  ADD,
  CANCEL,
  CANCEL_JOB,
  CANCEL_KEY,
  CLAIM,
  CONFIRM,
  DELAY_MS_MAX,
  FIND,
  FIND_SCHEDULE,
  FINISH,
  ID_HEADER,
  ID_LENGTH_MAX,
  type JobOperation,
  keepMsOf,
  OF_OTHER_SCHEDULE,
  OF_SCHEDULE,
  REPLAY,
  SCHEDULE,
  tickIdOf,
  UNCLAIM,
  UNSCHEDULE,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import { Claims } from './claims.ts'
import { type Decided, done, type Moment, RETRY_MS, rejected, type Situation } from './decisions.ts'
import { Endings } from './endings.ts'
import { type IndexedJob, JobIndex } from './job-index.ts'
import type { Progress } from './progress.ts'
import {
  CANCELLED,
  DELAYED,
  isJob,
  QUEUED,
  REPLAYED,
  SCHEDULED,
  type Step,
  sharedIdOf,
  stepOf,
  TICKED,
  UNSCHEDULED,
} from './records.ts'
import { NEVER, nextTickMs, type Timing, whyInvalid } from './ticks.ts'

interface Schedule extends Timing {
  readonly offset: number
  readonly nextMs: number
  readonly tickId: string | undefined
}

const LOOKUPS = [ADD, FIND, REPLAY]
/** The key ID of a control record, which has no position to wait behind. */
const NO_RECORD = -1
const SCHEDULES_MAX = 1000
/** A job whose replay was interrupted is remembered until somebody repeats that. */
const UNCONFIRMED_MS = 86_400_000
/** Ticks that an outage has delayed for longer than this are replaced by a single one. */
const CATCH_UP_MS = 300_000
const CONTROL_RUNS_MAX = 100_000
export const UNREPORTED_MAX = 20_000

export class Jobs {
  readonly index = new JobIndex()
  readonly endings = new Endings(this.index)
  readonly #claims = new Claims()
  readonly schedules = new Map<string, Schedule>()
  /** The offset ranges of the control records that a group has yet to pass, for exact counts. */
  #controlRuns: [fromOffset: number, toOffset: number][] = []

  /** The number of records that will become jobs. */
  get waitingCount(): number {
    return this.index.delayedCount + this.schedules.size
  }

  get isEmpty(): boolean {
    const { size } = this.endings.cancellations
    return size + this.index.size + this.schedules.size + this.#controlRuns.length === 0
  }

  get nextDueMs(): number {
    let dueMs = this.index.nextDueMs
    for (const { nextMs } of this.schedules.values()) dueMs = Math.min(dueMs, nextMs)
    return dueMs
  }

  /** The offset from which replaying the log gives this state. Infinity if it is empty. */
  get firstOffset(): number {
    const others = [...this.index.offsets(0, 1, 'all'), this.#controlRuns[0]?.[0] ?? Infinity]
    return Math.min(...others, this.firmOffset)
  }

  /** The first record that is needed even if every job is finished. Infinity if there is none. */
  get firmOffset(): number {
    const offsets = [...this.waitingOffsets(0, 1), ...this.index.offsets(0, 1, 'outcomes')]
    return Math.min(...offsets, this.endings.cancellations.firstOffset)
  }

  /** Returns the lowest offsets of delayed jobs and schedules, from `fromOffset` on. */
  waitingOffsets(fromOffset: number, countMax: number): number[] {
    const ofSchedules = Array.from(this.schedules.values(), ({ offset }) => offset)
    return [...this.index.offsets(fromOffset, countMax, 'delayed'), ...ofSchedules]
      .filter((offset) => offset >= fromOffset)
      .sort((a, b) => a - b)
      .slice(0, countMax)
  }

  dueOffsets(nowMs: number, countMax: number): number[] {
    const due = [...this.schedules.values()].filter(({ nextMs }) => nextMs <= nowMs)
    const first = due.sort((a, b) => a.nextMs - b.nextMs).slice(0, countMax / 10)
    return [...first.map(({ offset }) => offset), ...this.index.dueOffsets(nowMs, countMax)]
  }

  replay(step: Step, offset: number, timestampMs: number): void {
    const { kind, id, token, dueMs, cron, timeZone, everyMs } = step
    const keyId = keyIdOf(step.key)
    const keepMs = keepMsOf(step)
    if (kind === DELAYED)
      this.index.set(id, { offset, token, keyId, keepMs, isDelayed: true, timeMs: dueMs })
    if (kind === QUEUED || kind === REPLAYED) {
      const timeMs = timestampMs + (kind === QUEUED ? RETRY_MS : UNCONFIRMED_MS)
      this.index.set(id, { offset, token, keyId, keepMs, isDelayed: false, timeMs })
    }
    if (kind === CANCELLED) this.index.set(id, undefined)
    if (kind === SCHEDULED)
      this.schedules.set(id, {
        cron,
        timeZone,
        everyMs,
        offset,
        nextMs: dueMs,
        tickId: tickIdOf(step),
      })
    if (kind === UNSCHEDULED) this.schedules.delete(id)
    const ticked = kind === TICKED && this.schedules.get(id)
    if (ticked) this.schedules.set(id, { ...ticked, nextMs: dueMs })
    const jobId = kind === TICKED ? (keepMs > 0 ? tickIdOf : sharedIdOf)(step) : undefined
    if (jobId !== undefined) {
      const timeMs = timestampMs
      this.index.set(jobId, { offset, token: 0, keyId, keepMs, isDelayed: false, timeMs })
    }
    if (isJob(step)) return
    this.endings.replay(step, offset, timestampMs)
    const last = this.#controlRuns.at(-1)
    if (last?.[1] === offset) last[1]++
    else if (this.#controlRuns.length < CONTROL_RUNS_MAX)
      this.#controlRuns.push([offset, offset + 1])
  }

  /** Whether deciding the operation depends on the progress of the groups. */
  needsProgress({ kind, id }: JobOperation): boolean {
    if (kind === CANCEL_KEY) return true
    const job = LOOKUPS.includes(kind) || kind === CANCEL_JOB ? this.index.get(id) : undefined
    return job?.isDelayed === false && job.endOffset < 0
  }

  decide(operation: JobOperation, situation: Situation): Decided {
    const { kind, id } = operation
    if (id === '' || id.length > ID_LENGTH_MAX) {
      return rejected(INVALID_REQUEST, `An ID or name must have 1 to ${ID_LENGTH_MAX} characters.`)
    }
    if (LOOKUPS.includes(kind)) return this.#add(operation, situation)
    if (kind === CLAIM || kind === UNCLAIM)
      return done(!this.#claims.apply(operation, situation.nowMs))
    if (kind === CONFIRM) {
      this.index.limitTime(id, operation.token, situation.nowMs + RETRY_MS)
      return done(false)
    }
    if (kind === SCHEDULE) return this.#schedule(operation, situation.nowMs)
    if (kind === CANCEL) {
      return this.index.get(id)?.isDelayed ? done(true, stepOf(CANCELLED, id)) : done(false)
    }
    if (kind === CANCEL_JOB) return this.endings.cancel(operation, situation)
    if (kind === FINISH) return this.endings.finish(operation)
    if (kind === FIND_SCHEDULE) return done(this.schedules.has(id))
    if (kind !== UNSCHEDULE) return rejected(INVALID_REQUEST, `Unknown operation ${kind}.`)
    return this.schedules.has(id) ? done(true, stepOf(UNSCHEDULED, id)) : done(false)
  }

  #add(operation: JobOperation, situation: Situation): Decided {
    const { nowMs, room } = situation
    const { kind, id, token, delayMs, runAtMs, key, value, headers } = operation
    const known = this.index.get(id)
    if (known !== undefined) {
      const { offset } = known
      const isSameJob = known.token === token
      const isRetry = kind !== FIND && isSameJob
      const existed = !isRetry || kind === REPLAY
      if (isRetry || !isOver(known, situation))
        return { result: { errorCode: NONE, existed, offset, isSameJob } }
    }
    if (kind === FIND) {
      let offset = -1
      for (const [name, { tickId }] of this.schedules) {
        if (tickId !== id || offset === OF_OTHER_SCHEDULE) continue
        offset = key === null || key.toString() === name ? OF_SCHEDULE : OF_OTHER_SCHEDULE
      }
      return { result: { errorCode: NONE, existed: false, offset } }
    }
    const dueMs = Math.max(nowMs + delayMs, runAtMs)
    if (dueMs > nowMs + DELAY_MS_MAX) {
      return rejected(INVALID_REQUEST, 'A job can be delayed by at most 366 days.')
    }
    if (situation.whyFull !== undefined) return rejected(POLICY_VIOLATION, situation.whyFull)
    if (room <= 0 && known === undefined) {
      const message =
        'The partition has reached queue.max.indexed.jobs jobs with a delay, an ID or an outcome.'
      return rejected(POLICY_VIOLATION, message)
    }
    const contents = { token, dueMs, key, value, headers }
    const stepKind = kind === REPLAY ? REPLAYED : dueMs > nowMs ? DELAYED : QUEUED
    return done(false, stepOf(stepKind, id, contents))
  }

  #schedule(operation: JobOperation, nowMs: number): Decided {
    const { id, cron, timeZone, everyMs } = operation
    const known = this.schedules.get(id)
    // Every process may declare the schedule as it starts, which must not skip a tick that is due.
    const isSame = known?.cron === cron && known.timeZone === timeZone && known.everyMs === everyMs
    const complaint = isSame ? undefined : whyInvalid(operation, nowMs)
    if (complaint !== undefined) return rejected(INVALID_REQUEST, complaint)
    if (known === undefined && this.schedules.size >= SCHEDULES_MAX) {
      return rejected(POLICY_VIOLATION, `A partition can have at most ${SCHEDULES_MAX} schedules.`)
    }
    const dueMs = isSame ? known.nextMs : nextTickMs(operation, nowMs)
    return done(known !== undefined, stepOf(SCHEDULED, id, { ...operation, dueMs }))
  }

  /** Returns a stored delay or schedule as it is now, or undefined if it has been replaced. */
  current(step: Step, offset: number): Step | undefined {
    if (step.kind === DELAYED) return this.index.at(offset)?.isDelayed ? step : undefined
    const schedule = step.kind === SCHEDULED ? this.schedules.get(step.id) : undefined
    return schedule?.offset === offset ? { ...step, dueMs: schedule.nextMs } : undefined
  }

  /** Whether firing a delay or schedule depends on the progress of the groups. */
  needsProgressToFire(step: Step): boolean {
    const jobId = step.kind === SCHEDULED ? tickIdOf(step) : undefined
    return jobId !== undefined && this.index.get(jobId)?.isDelayed === false
  }

  /**
   * Returns the job that a current delay or schedule becomes, or undefined if it is not due. A tick
   * whose ID an unfinished job has only stores the schedule with its next time.
   */
  fire(step: Step, situation: Moment): Step | undefined {
    const { nowMs } = situation
    if (step.dueMs > nowMs || step.dueMs === NEVER) return undefined
    if (step.kind === DELAYED) return { ...step, kind: QUEUED }
    const dueMs = nextTickMs(step, nowMs - step.dueMs > CATCH_UP_MS ? nowMs : step.dueMs)
    const jobId = tickIdOf(step)
    if (jobId !== undefined) {
      const known = this.index.get(jobId)
      return {
        ...step,
        kind: known === undefined || isOver(known, situation) ? TICKED : SCHEDULED,
        dueMs,
      }
    }
    const named = { key: ID_HEADER, value: Buffer.from(`${step.id}@${step.dueMs}`) }
    return { ...step, kind: TICKED, dueMs, headers: [...step.headers, named] }
  }

  /** Keeps records that cannot be read or queued from holding up the others. */
  postpone(offsets: readonly number[], untilMs: number): void {
    this.index.postpone(offsets, untilMs)
    for (const [name, schedule] of this.schedules) {
      if (!offsets.includes(schedule.offset)) continue
      this.schedules.set(name, { ...schedule, nextMs: Math.max(schedule.nextMs, untilMs) })
    }
  }

  /** Forgets the records that are gone, and returns how many of them were still to become jobs. */
  drop(isGone: (offset: number) => boolean): number {
    const before = this.waitingCount
    this.index.removeIf(({ offset }) => isGone(offset))
    for (const [name, { offset }] of this.schedules) if (isGone(offset)) this.schedules.delete(name)
    return before - this.waitingCount
  }

  /** Returns steps for some of the finished jobs that still need an outcome. */
  forgetFinished(progress: Progress, earliestOffset: number, nowMs: number): Step[] {
    const unreported: Step[] = []
    this.#claims.expire(nowMs)
    this.index.removeIf((job) => {
      const step = unreported.length < UNREPORTED_MAX && this.endings.unreported(job, progress)
      if (step) unreported.push(step)
      return this.endings.isSpent(job, progress, nowMs)
    })
    this.#controlRuns = this.#controlRuns.filter(
      ([, toOffset]) => toOffset > earliestOffset && !progress.isFinished(toOffset - 1, NO_RECORD),
    )
    return unreported
  }

  /** Counts the control records in [fromOffset, toOffset) that a group has not passed. */
  countControls(progress: Progress, fromOffset: number, toOffset: number): number {
    return this.#controlRuns.reduce(
      (sum, [from, to]) =>
        sum + progress.countUnfinished(Math.max(from, fromOffset), Math.min(to, toOffset)),
      0,
    )
  }
}

function isOver(job: IndexedJob, { earliestOffset, progress }: Moment): boolean {
  const { offset, isDelayed, keyId, endOffset } = job
  if (offset < earliestOffset || endOffset >= 0) return true
  return !isDelayed && progress?.isIdFree(offset, keyId) === true
}
