/**
 * Runs an application's `each` handlers on records. This module does not contact brokers, so both
 * the runtime (`run.ts`) and the test driver use it.
 *
 * Invariant: a failed attempt leaves no state changes and no output.
 */

import type { Clock, Timer } from '../base/clock.ts'
import type { ConsumedRecord } from '../kafka/client/consumer.ts'
import { Attempt } from './attempt.ts'
import { Lanes } from './lanes.ts'
import type { Log } from './log.ts'
import { type Entry, type Output, Partition, type StateChange } from './partition.ts'
import { PartitionMap } from './partition-map.ts'
import {
  deadLetter,
  logDeadLetter,
  RecordError,
  Unreadable,
  UnreadableState,
  whatToDo,
} from './record-error.ts'
import type { CommittedStore, Kept } from './state/committed-store.ts'
import { changelogOf, type Definition, type Step } from './step.ts'
import type { Activity } from './watchdog/activity.ts'

export interface EngineDeps {
  readonly clock: Clock
  readonly activity: Activity
  /** Logs a message for the user. */
  readonly log: Log
  /** Called when results may be ready to commit. */
  readonly onFinished: () => void
  /** Called when a record can be neither processed nor dead-lettered. The application must stop. */
  readonly onFailure: (error: Error) => void
}

interface Job {
  readonly step: Step
  /** The index of the step's reader in `Activity`. */
  readonly reader: number
  readonly entry: Entry
  /** The monotonic start time of the current attempt, or undefined between attempts. */
  sinceMs: number | undefined
  isReported: boolean
}

/** A caller waiting until no handler is running. */
interface Waiter {
  /** The partitions to wait for, or undefined for all of them. */
  readonly of: ReadonlySet<Partition> | undefined
  readonly tell: () => void
}

export interface Place {
  readonly topic: string
  readonly partition: number
}

/** Output records and offsets to commit, either atomically or with the offsets last. */
export interface Batch {
  readonly outputs: readonly Output[]
  readonly positions: readonly (Place & { readonly offset: number })[]
  /** Whether more finished work remains, which should be taken right after this commit. */
  readonly hasMore: boolean
  /** Call after the commit. `endOf` returns the offset after the last record written there. */
  readonly committed: (endOf: (place: Place) => number | undefined) => void
}

/** A handler call that has been running for a long time. */
export interface SlowFunction {
  readonly name: string
  readonly record: ConsumedRecord
  readonly forMs: number
}

const FIRST_PAUSE_MS = 100
const PAUSE_MS_MAX = 30_000
/** A handler call that takes longer than this is reported as slow. */
const SLOW_MS = 30_000
const POLL_EVERY_MS = 5000
/** After running handlers for this long, yield to the event loop for heartbeats and commits. */
const BUSY_MS_MAX = 50

export class Engine {
  readonly #app: Definition
  readonly #deps: EngineDeps
  readonly #partitions = new Set<Partition>()
  readonly #places = new PartitionMap<Partition>()
  readonly #lanes: readonly Lanes<Job>[]
  readonly #stepsOf = new Map<string, number[]>()
  /** The changelog topic of each step, by step name. */
  readonly #changelogs: ReadonlyMap<string, string>
  readonly #jobs = new Set<Job>()
  readonly #pauses = new Map<Timer, () => void>()
  readonly #readers: readonly number[]
  #opened = 0
  #isPaused = false
  #busyMs = 0
  #firstLanes = 0
  #idle: Waiter[] = []
  #watch: Timer | undefined

  constructor(app: Definition, deps: EngineDeps) {
    this.#app = app
    this.#deps = deps
    this.#lanes = app.steps.map(({ concurrency }) => {
      return new Lanes<Job>(concurrency, (job) => this.#work(job))
    })
    this.#changelogs = new Map(app.steps.map(({ name }) => [name, changelogOf(app.name, name)]))
    this.#readers = app.steps.map(({ name, from }) => {
      return deps.activity.numberOf({ name, topic: from.name })
    })
    app.steps.forEach(({ from }, at) => {
      this.#stepsOf.set(from.name, [...(this.#stepsOf.get(from.name) ?? []), at])
    })
  }

  get partitions(): readonly Partition[] {
    return [...this.#partitions.values()]
  }

  get hasCalls(): boolean {
    return this.#lanes.some(({ isRunning }) => isRunning)
  }

  /** The handler calls that have been running for at least SLOW_MS. */
  get slow(): SlowFunction[] {
    const nowMs = this.#deps.clock.monotonicMs()
    return [...this.#jobs].flatMap(({ step, entry, sinceMs = nowMs }) => {
      const forMs = nowMs - sinceMs
      return forMs < SLOW_MS ? [] : [{ name: step.name, record: entry.record, forMs }]
    })
  }

  partition({ topic, partition }: Place): Partition | undefined {
    return this.#places.get(topic, partition)
  }

  /** Opens a partition. `stores` is keyed by step name, and they are closed with the partition. */
  open(
    place: Place & { readonly offset: number },
    stores: ReadonlyMap<string, CommittedStore>,
  ): void {
    const partition = new Partition({ ...place, serial: this.#opened++ }, stores)
    const before = this.partition(place)
    if (before !== undefined) this.#partitions.delete(before)
    this.#partitions.add(partition)
    this.#places.set(place.topic, place.partition, partition)
  }

  /** Drops a partition and discards its work in progress. */
  drop(partition: Partition): void {
    this.#forget(partition)
    for (const { committed } of partition.stores.values()) void committed.close()
  }

  /** Handles log truncation: the records from `offset` on differ from those fetched earlier. */
  rewind(partition: Partition, offset: number): void {
    const { topic, index, stores } = partition
    this.#forget(partition)
    const committed = [...stores].map(([step, store]) => [step, store.committed] as const)
    this.open({ topic, partition: index, offset }, new Map(committed))
  }

  #forget(partition: Partition): void {
    partition.isDropped = true
    this.#partitions.delete(partition)
    this.#places.set(partition.topic, partition.index, undefined)
  }

  add(record: ConsumedRecord): void {
    const home = this.partition(record)
    if (home === undefined) return
    // Handlers are not called for tombstones.
    const steps = record.value === null ? [] : this.#stepsOf.get(record.topic)!
    const entry = home.add(record, steps.length)
    const key = record.key === null ? `at ${record.offset}` : `is ${entry.key}`
    for (const at of steps) {
      const step = this.#app.steps[at]!
      const job = { step, reader: this.#readers[at]!, entry, sinceMs: undefined, isReported: false }
      this.#lanes[at]!.add(`${home.serial} ${key}`, job)
    }
  }

  /** Takes the finished results of all partitions, or returns undefined if there are none. */
  take(): Batch | undefined {
    const outputs: Output[] = []
    const positions: (Place & { offset: number })[] = []
    let hasMore = false
    const changed: (readonly [Partition, readonly StateChange[]])[] = []
    for (const partition of this.#partitions.values()) {
      const taken = partition.take()
      if (taken === undefined) continue
      hasMore ||= taken.hasMore
      for (const output of taken.outputs) outputs.push(output)
      positions.push({ topic: partition.topic, partition: partition.index, offset: taken.offset })
      if (taken.changes.length > 0) changed.push([partition, taken.changes])
    }
    if (positions.length === 0) return undefined
    return {
      outputs,
      positions,
      hasMore,
      committed: (endOf) => {
        for (const [partition, changes] of changed) this.#onCommitted(partition, changes, endOf)
      },
    }
  }

  #onCommitted(
    { index: partition, stores }: Partition,
    changes: readonly StateChange[],
    endOf: (place: Place) => number | undefined,
  ): void {
    for (const [step, store] of stores) {
      const own = new Map<string, Kept | null>()
      for (const change of changes) if (change.step === step) own.set(change.key, change.kept)
      const end = endOf({ topic: this.#changelogs.get(step)!, partition })
      if (own.size === 0 || end === undefined) continue
      store.onCommitted(own, end)
    }
  }

  /** Stops starting new handler calls. Running calls continue. */
  pause(): void {
    this.#isPaused = true
    for (const lanes of this.#lanes) lanes.pause()
  }

  resume(): void {
    this.#isPaused = false
    const { length } = this.#lanes
    for (let i = 0; i < length && this.#busyMs < BUSY_MS_MAX; i++) {
      this.#lanes[(this.#firstLanes + i) % length]!.resume()
    }
  }

  /** Resolves when no handler is running. Remaining records are waiting for a retry. */
  idle(): Promise<void> {
    return this.#whenIdle(undefined)
  }

  /**
   * Stops starting handler calls for partitions that are about to be dropped. Resolves when their
   * running calls have finished.
   */
  finish(partitions: readonly Partition[]): Promise<void> {
    for (const partition of partitions) partition.isFinishing = true
    return this.#whenIdle(new Set(partitions))
  }

  #whenIdle(of: ReadonlySet<Partition> | undefined): Promise<void> {
    return new Promise((resolve) => {
      this.#idle.push({ of, tell: resolve })
      this.#notifyIdle()
    })
  }

  /** Stops processing and discards the results of work in progress. */
  close(): void {
    for (const partition of this.partitions) this.drop(partition)
    for (const [timer, resolve] of this.#pauses) {
      timer.cancel()
      resolve()
    }
    this.#pauses.clear()
    this.#watch?.cancel()
    this.#watch = undefined
    const told = this.#idle
    this.#idle = []
    for (const { tell } of told) tell()
  }

  /** Avoids creating a promise for a synchronous handler; it would dominate a small one's cost. */
  #work(job: Job): void | Promise<void> {
    try {
      const done = this.#attempt(job)
      if (done !== undefined) return this.#rest(job, done)
    } catch (error) {
      return this.#rest(job, Promise.reject(error))
    }
  }

  /** Awaits the first attempt and performs any retries. */
  async #rest(job: Job, first: Promise<void>): Promise<void> {
    const { entry, step } = job
    this.#jobs.add(job)
    let attempt: void | Promise<void> = first
    for (let tries = 1; ; tries++) {
      try {
        await attempt
        break
      } catch (error) {
        if (entry.home.isDropped || entry.home.isFinishing) break
        if (error instanceof UnreadableState) {
          this.#deps.onFailure(error)
          break
        }
        if (tries >= step.tries || error instanceof Unreadable) {
          this.#giveUp(job, new RecordError(step, entry.record, tries, error))
          break
        }
      }
      await this.#pause(Math.min(FIRST_PAUSE_MS * 2 ** (tries - 1), PAUSE_MS_MAX))
      attempt = this.#again(job)
    }
    this.#end(job)
  }

  async #again(job: Job): Promise<void> {
    await this.#attempt(job)
  }

  #end(job: Job): void {
    this.#jobs.delete(job)
    this.#notifyIdle()
  }

  /** Calls the handler once. Throws or rejects with the handler's error. */
  #attempt(job: Job): void | Promise<void> {
    const { step, entry } = job
    if (entry.home.isDropped || entry.home.isFinishing) return
    const { clock, activity } = this.#deps
    const attempt = new Attempt(this.#changelogs.get(step.name)!, step, entry)
    const startedMs = clock.monotonicMs()
    job.sinceMs = startedMs
    activity.enter(job.reader, entry.record.partition, entry.record.offset)
    try {
      const returned: unknown = attempt.run()
      if (isPromise(returned)) return this.#settle(job, attempt, returned)
    } catch (error) {
      job.sinceMs = undefined
      attempt.end()
      throw error
    } finally {
      activity.leave()
      this.#onBusy(clock.monotonicMs() - startedMs)
    }
    this.#keep(job, attempt)
  }

  #onBusy(forMs: number): void {
    const wasYielding = this.#busyMs >= BUSY_MS_MAX
    this.#busyMs += forMs
    if (wasYielding || this.#busyMs < BUSY_MS_MAX) return
    for (const lanes of this.#lanes) lanes.pause()
    this.#deps.clock.soon(() => {
      this.#busyMs = 0
      // Rotate which handler resumes first, so that a slow one does not starve the others.
      this.#firstLanes++
      if (!this.#isPaused) this.resume()
    })
  }

  async #settle(job: Job, attempt: Attempt, returned: PromiseLike<unknown>): Promise<void> {
    const { clock, activity } = this.#deps
    const { partition, offset } = job.entry.record
    this.#watch ??= clock.after(POLL_EVERY_MS, () => this.#reportSlowCalls())
    const slot = activity.addAwaited(job.reader, partition, offset)
    try {
      await returned
    } catch (error) {
      job.sinceMs = undefined
      attempt.end()
      throw error
    } finally {
      activity.deleteAwaited(slot)
    }
    this.#keep(job, attempt)
  }

  #keep(job: Job, attempt: Attempt): void {
    job.sinceMs = undefined
    attempt.end()
    if (job.entry.home.isDropped) return
    attempt.keep()
    this.#finish(job.entry)
  }

  #finish(entry: Entry): void {
    entry.left--
    if (entry.left === 0) this.#deps.onFinished()
  }

  #giveUp({ step, entry }: Job, error: RecordError): void {
    if (entry.home.isDropped) return
    if (step.dead === undefined) {
      this.#deps.onFailure(
        new Error(`${error.message}. ${whatToDo(error)}`, { cause: error.cause }),
      )
      return
    }
    logDeadLetter(this.#deps.log, step.dead, entry.record, error)
    entry.outputs.push(deadLetter(step.dead, entry.record, error))
    this.#finish(entry)
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(delayMs, () => {
        this.#pauses.delete(timer)
        resolve()
      })
      this.#pauses.set(timer, resolve)
      this.#notifyIdle()
    })
  }

  #notifyIdle(): void {
    if (this.#idle.length === 0) return
    // Defer the check, because follow-up work starts within the same turn of the event loop.
    this.#deps.clock.soon(() => {
      const running = [...this.#jobs].filter(({ sinceMs }) => sinceMs !== undefined)
      const isBusy = ({ of }: Waiter) => {
        return running.some(({ entry }) => of === undefined || of.has(entry.home))
      }
      const told = this.#idle.filter((one) => !isBusy(one))
      this.#idle = this.#idle.filter(isBusy)
      for (const { tell } of told) tell()
    })
  }

  /** Logs a warning for each slow handler call. */
  #reportSlowCalls(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const job of this.#jobs) {
      if (job.sinceMs === undefined || job.isReported || nowMs - job.sinceMs < SLOW_MS) continue
      job.isReported = true
      const { topic, partition, offset } = job.entry.record
      this.#deps.log(
        `${job.step.name} has been processing ${topic}-${partition} offset ${offset} for ` +
          `${Math.round((nowMs - job.sinceMs) / 1000)} s; later records are processed, but their ` +
          'results are not committed until it returns',
        { event: 'streams.handler_slow', handler: job.step.name, topic, partition, offset },
      )
    }
    this.#watch =
      this.#jobs.size === 0
        ? undefined
        : this.#deps.clock.after(POLL_EVERY_MS, () => this.#reportSlowCalls())
  }
}

function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}
