/** Runs the asynchronous calls of all tasks, with bounded concurrency, timeouts and retries. */
import type { Clock, Timer } from '../../../../base/clock.ts'
import { Pauses } from '../../../../base/pauses.ts'
import type { Activity } from '../../../client/keep-alive/activity.ts'
import type { Log } from '../../../client/observe/log.ts'
import { isObserved, isPromise, type Observer, observed } from '../../../client/observe/observed.ts'
import { attemptDelayMs } from '../../../client/retry.ts'
import type { CallPolicy, Job, Ticket } from '../../graph/call.ts'
import { Unreadable, UnreadableState } from '../../record-error.ts'
import { notReadyIn } from '../../stores/schema-codecs.ts'
import type { CallQueue } from './call-queue.ts'
import { Lanes } from './lanes.ts'

export interface CallsDeps {
  readonly clock: Clock
  /** Measures the timeouts of calls, if `clock` cannot advance while a call is running. */
  readonly timeoutClock?: Clock | undefined
  readonly activity: Activity
  readonly observer?: Observer | undefined
  /** No attempt starts while this returns false, because others may have the tasks. */
  readonly isOwner?: () => boolean
  readonly log: Log
}

/** The task that a job belongs to. */
export interface Owner {
  /** Changes when the task is reopened, so that a hung earlier call does not block its lane. */
  readonly serial: number
  /** Whether the task is gone, so that results still in progress are discarded. */
  readonly isDropped: boolean
  /** Whether the task starts no more calls. */
  readonly isHalted: boolean
  /** Undefined if the task limits its unfinished records, and finishes all of them in a drain. */
  readonly queue: CallQueue | undefined
}

/** A call that has been running for a long time. */
export interface SlowFunction {
  readonly name: string
  readonly record: Ticket
  readonly forMs: number
}

interface Entry {
  readonly job: Job
  readonly policy: CallPolicy
  readonly owner: Owner
  readonly origin: Ticket
  readonly serial: number
  isQueued: boolean
  /** The monotonic start time of the current attempt, or undefined between attempts. */
  sinceMs: number | undefined
  controller: AbortController | undefined
  isInterrupted: boolean
  usesSignal: boolean
  isReported: boolean
}

/** A caller waiting until no call of these tasks, or of any task, is running. */
interface Waiter {
  readonly of: ReadonlySet<Owner> | undefined
  readonly tell: () => void
}

/** A call that takes longer than this is reported as slow. */
const SLOW_MS = 30_000
const POLL_EVERY_MS = 5000
const OWNER_EVERY_MS = 100
/** After running calls for this long, yield to the event loop for heartbeats and commits. */
const BUSY_MS_MAX = 50

export class Calls {
  readonly #deps: CallsDeps
  readonly #lanes = new Map<CallPolicy, Lanes<Entry>>()
  /** The jobs that are awaiting a promise or a retry. */
  readonly #entries = new Set<Entry>()
  readonly #pauses = new Pauses()
  #serial = 0
  #isPaused = false
  #busyMs = 0
  #firstLanes = 0
  #idle: Waiter[] = []
  #watch: Timer | undefined

  constructor(policies: readonly CallPolicy[], deps: CallsDeps) {
    this.#deps = deps
    for (const policy of policies) {
      this.#lanes.set(
        policy,
        new Lanes(policy.concurrency, deps.clock, (entry) => this.#work(entry)),
      )
    }
  }

  /** Whether a call is running or waiting for a retry. */
  get isBusy(): boolean {
    for (const { isRunning } of this.#lanes.values()) if (isRunning) return true
    return false
  }

  /** Whether new calls would be queued until the next turn of the event loop. */
  get isYielding(): boolean {
    return this.#busyMs >= BUSY_MS_MAX
  }

  /** The calls that have been running for at least SLOW_MS. */
  get slow(): SlowFunction[] {
    const nowMs = this.#deps.clock.monotonicMs()
    return [...this.#entries].flatMap(({ policy, origin, sinceMs = nowMs }) => {
      const forMs = nowMs - sinceMs
      return forMs < SLOW_MS ? [] : [{ name: policy.name, record: origin, forMs }]
    })
  }

  add(job: Job, policy: CallPolicy, owner: Owner, origin: Ticket): void {
    const serial = this.#serial++
    const lane = job.lane === undefined ? `#${serial}` : `${owner.serial} ${job.lane}`
    const lanes = this.#lanes.get(policy)!
    const entry: Entry = {
      job,
      policy,
      owner,
      origin,
      serial,
      isQueued: true,
      sinceMs: undefined,
      controller: undefined,
      isInterrupted: false,
      usesSignal: false,
      isReported: false,
    }
    lanes.add(lane, entry)
    const burstLength = owner.queue?.countBurst(job.lane) ?? 0
    if (entry.isQueued) owner.queue?.add(serial, () => lanes.isFull(lane, burstLength))
  }

  /** Returns when the most recent of the running calls of these tasks began. */
  lastStartMs(of: readonly Owner[]): number {
    if (of.some((owner) => this.#awaitsSlot(owner))) return this.#deps.clock.monotonicMs()
    let lastMs = Number.NEGATIVE_INFINITY
    for (const { owner, sinceMs = lastMs } of this.#entries) {
      if (sinceMs > lastMs && of.includes(owner)) lastMs = sinceMs
    }
    return lastMs
  }

  /** Whether a task has calls to catch up on, while other tasks occupy every slot. */
  #awaitsSlot(owner: Owner): boolean {
    if (owner.isHalted || owner.queue?.isOvertaken !== true) return false
    return ![...this.#entries].some((entry) => entry.owner === owner)
  }

  /** Stops starting new calls. Running calls continue. */
  pause(): void {
    this.#isPaused = true
    for (const lanes of this.#lanes.values()) lanes.pause()
  }

  resume(): void {
    this.#isPaused = false
    const all = [...this.#lanes.values()]
    for (let i = 0; i < all.length && this.#busyMs < BUSY_MS_MAX; i++) {
      all[(this.#firstLanes + i) % all.length]!.resume()
    }
  }

  /** Resolves when no call of the given tasks is running. Some may be waiting for a retry. */
  idle(of?: readonly Owner[]): Promise<void> {
    return new Promise((resolve) => {
      this.#idle.push({ of: of === undefined ? undefined : new Set(of), tell: resolve })
      this.#notifyIdle()
    })
  }

  /** Aborts the signals of the calls whose tasks have been dropped. */
  abortDropped(): void {
    for (const entry of this.#entries) if (entry.owner.isDropped) abort(entry)
  }

  /** Aborts the running attempts. They are repeated when `isOwner` is true again. */
  interrupt(): void {
    for (const entry of this.#entries) {
      if (entry.sinceMs === undefined) continue
      entry.isInterrupted = true
      abort(entry)
    }
  }

  close(): void {
    this.#pauses.wakeAll()
    this.#watch?.cancel()
    this.#watch = undefined
    for (const { tell } of this.#idle.splice(0)) tell()
  }

  /** Avoids creating a promise for a synchronous call; it would dominate a small one's cost. */
  #work(entry: Entry): void | Promise<void> {
    const { owner } = entry
    let mayRun = !owner.isHalted
    entry.isQueued = false
    owner.queue?.remove(entry.serial, mayRun)
    for (; mayRun; mayRun = !owner.isHalted) {
      if (this.#deps.isOwner?.() === false) return this.#rest(entry, this.#again(entry))
      let result: unknown
      try {
        result = this.#attempt(entry)
      } catch (error) {
        return this.#rest(entry, Promise.reject(error))
      }
      if (result instanceof Promise) return this.#rest(entry, result)
      if (!entry.job.onSuccess(result)) return
      if (this.isYielding) return this.#rest(entry, this.#again(entry))
    }
  }

  /** Awaits the first attempt, and then makes the retries and the job's remaining calls. */
  async #rest(entry: Entry, first: Promise<unknown>): Promise<void> {
    const { job, owner, policy } = entry
    this.#entries.add(entry)
    for (let attempt = first, count = 1; ; attempt = this.#again(entry)) {
      let result: unknown
      let failure: { readonly cause: unknown } | undefined
      try {
        result = await attempt
      } catch (cause) {
        failure = { cause }
      }
      // A handler may return early because its signal was aborted. That attempt is not counted.
      const isVoid = entry.isInterrupted && entry.usesSignal
      if (owner.isDropped || ((failure !== undefined || isVoid) && owner.isHalted)) break
      if (isVoid) continue
      const canRetry = count < (job.attempts ?? policy.attempts)
      if (failure !== undefined && canRetry && !isPermanent(failure.cause)) {
        await this.#pause(attemptDelayMs(count++))
      } else {
        if (!(failure ? job.onFailure(failure.cause, count) : job.onSuccess(result))) break
        count = 1
      }
      if (owner.isHalted) break
    }
    this.#entries.delete(entry)
    this.#notifyIdle()
  }

  /** A job with many calls lets the event loop run between them. */
  async #again(entry: Entry): Promise<unknown> {
    if (this.isYielding) await new Promise<void>((resolve) => this.#deps.clock.soon(resolve))
    while (this.#deps.isOwner?.() === false && !entry.owner.isHalted)
      await this.#pause(OWNER_EVERY_MS)
    if (entry.owner.isHalted) throw new Error('the task has stopped')
    return this.#attempt(entry)
  }

  /** Makes one attempt. Returns its result or a promise of it, or throws its error. */
  #attempt(entry: Entry): unknown {
    const { clock, activity, observer } = this.#deps
    const { job, policy, origin } = entry
    const startedMs = clock.monotonicMs()
    const reader = activity.numberOf({ name: policy.name, topic: origin.topic })
    let isOver = true
    entry.controller = undefined
    entry.isInterrupted = entry.usesSignal = false
    activity.enter(reader, origin.partition, origin.offset)
    try {
      const signal = () => {
        entry.usesSignal = true
        entry.controller ??= new AbortController()
        return entry.controller.signal
      }
      const returned =
        observer !== undefined && isObserved(observer)
          ? observed(observer, origin, [origin], () => job.run(signal))
          : job.run(signal)
      if (!isPromise(returned)) return returned
      isOver = false
      entry.sinceMs = startedMs
      return this.#settle(entry, reader, returned)
    } finally {
      if (isOver) job.end?.()
      activity.leave()
      this.#onBusy(clock.monotonicMs() - startedMs)
    }
  }

  async #settle(entry: Entry, reader: number, returned: PromiseLike<unknown>): Promise<unknown> {
    const { clock, activity, timeoutClock = clock } = this.#deps
    const { origin, policy } = entry
    this.#watch ??= clock.after(POLL_EVERY_MS, () => this.#reportSlowCalls())
    const slot = activity.addAwaited(reader, origin.partition, origin.offset)
    let timer: Timer | undefined
    try {
      const { timeoutMs } = policy
      if (timeoutMs === undefined) return await returned
      return await new Promise((resolve, reject) => {
        timer = timeoutClock.after(timeoutMs, () => {
          const error = new Error(`the call did not finish within ${timeoutMs} ms`)
          error.name = 'TimeoutError'
          reject(error)
          abort(entry, error)
        })
        returned.then(resolve, reject)
      })
    } finally {
      timer?.cancel()
      entry.sinceMs = undefined
      entry.job.end?.()
      activity.deleteAwaited(slot)
    }
  }

  #onBusy(forMs: number): void {
    const wasYielding = this.isYielding
    this.#busyMs += forMs
    if (wasYielding || this.#busyMs < BUSY_MS_MAX) return
    for (const lanes of this.#lanes.values()) lanes.pause()
    this.#deps.clock.soon(() => {
      this.#busyMs = 0
      // Rotate which operator resumes first, so that a slow one does not starve the others.
      this.#firstLanes++
      if (!this.#isPaused) this.resume()
      this.#notifyIdle()
    })
  }

  #pause(delayMs: number): Promise<void> {
    const paused = this.#pauses.sleep(this.#deps.clock, delayMs)
    this.#notifyIdle()
    return paused
  }

  #notifyIdle(): void {
    if (this.#idle.length === 0) return
    // Defer the check, because follow-up work starts within the same turn of the event loop.
    this.#deps.clock.soon(() => {
      if (this.isYielding) return
      const running = [...this.#entries].filter(({ sinceMs }) => sinceMs !== undefined)
      const isBusy = ({ of }: Waiter) =>
        running.some(({ owner }) => of?.has(owner) ?? true) ||
        [...(of ?? [])].some((owner) => this.#awaitsSlot(owner))
      const told = this.#idle.filter((one) => !isBusy(one))
      this.#idle = this.#idle.filter(isBusy)
      for (const { tell } of told) tell()
    })
  }

  /** Logs a warning for each slow call. */
  #reportSlowCalls(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const entry of this.#entries) {
      const { sinceMs = nowMs, policy, origin } = entry
      if (entry.isReported || nowMs - sinceMs < SLOW_MS) continue
      entry.isReported = true
      const { topic, partition, offset } = origin
      this.#deps.log(
        `${policy.name} has been processing ${topic}-${partition} offset ${offset} for ` +
          `${Math.round((nowMs - sinceMs) / 1000)} s; the results of later records are not ` +
          'committed until it returns',
        { event: 'streams.handler_slow', handler: policy.name, topic, partition, offset },
      )
    }
    this.#watch =
      this.#entries.size === 0
        ? undefined
        : this.#deps.clock.after(POLL_EVERY_MS, () => this.#reportSlowCalls())
  }
}

/** A handler may ask for its signal only later. */
function abort(entry: Entry, reason?: Error): void {
  entry.controller ??= new AbortController()
  entry.controller.abort(reason)
}

/** A retry would read the same bytes. */
function isPermanent(cause: unknown): boolean {
  return (
    cause instanceof Unreadable ||
    cause instanceof UnreadableState ||
    notReadyIn(cause) !== undefined
  )
}
