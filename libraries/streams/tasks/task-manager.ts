/**
 * Runs the tasks for the partitions assigned to this instance. This module does not contact
 * brokers, so both the runtime (`run.ts`) and the test driver use it.
 */

import type { Timer } from '../../../base/clock.ts'
import { messageOf } from '../../../base/errors.ts'
import { BatchReader, type FetchedBatches } from '../../client/fetched-batches.ts'
import { Activity } from '../../client/keep-alive/activity.ts'
import type { NotReadyError } from '../../client/topics/codec.ts'
import { Calls, type CallsDeps } from '../flow/calls/calls.ts'
import { allReadersOf, type Definition } from '../graph/definition.ts'
import { type LoadedStore, topicsOf } from '../graph/graph.ts'
import type { TopicFacts } from '../graph/topics.ts'
import { logOnce } from '../log-once.ts'
import type { Output, Position, TopicPartition } from '../partition.ts'
import { PartitionMap } from '../partition-map.ts'
import type { CommittedStore, StoredValue } from '../state/committed-store.ts'
import { SchemaWaiter } from '../stores/schema-codecs.ts'
import type { Store } from '../stores/store.ts'
import { type Highest, higher, NO_TIME } from '../time/feed.ts'
import { watermarkRecords } from '../time/reports.ts'
import { Spill } from '../time/spill.ts'
import type { ProgressMs, WallMs } from '../time/stamp.ts'
import { type WallClock, wallClockOf } from '../time/wall-clock.ts'
import { Drops } from './drops.ts'
import { GlobalTables } from './global-tables.ts'
import { Input, type InputDeps } from './input.ts'
import { type KeyCheck, keyChecksOf } from './key-check.ts'
import { type Plan, plansOf } from './plan.ts'
import { Queries } from './queries.ts'
import { type TakenStore, Task, type TaskDeps } from './task.ts'
import { notedReports, type TopicReport } from './task-time.ts'

export interface TasksDeps
  extends Omit<CallsDeps, 'activity'>,
    Pick<InputDeps, 'isClockStopped' | 'quietMs'>,
    Pick<TaskDeps, 'looksAhead'> {
  readonly topics: TopicFacts
  readonly waiter?: SchemaWaiter
  /** Holds the records of the sort buffers. By default, they stay in memory. */
  readonly spill?: Spill
  /** Emit every update of a row, instead of only the last one before each commit. */
  readonly isEager: boolean
  /** Replaces the wall clock that is derived from `clock`. */
  readonly wallClock?: WallClock
  /** Whether a crash can leave only the first records of a commit in a changelog. */
  readonly mayCommitInPart?: boolean
  /** How often a task waits for all its calls in order to commit. */
  readonly commitEveryMs: number
  /** Called when results may be ready to commit. If `isUrgent`, processing waits for the commit. */
  readonly onFinished: (isUrgent: boolean) => void
  /** Called when a record can be neither processed nor dead-lettered. The application must stop. */
  readonly onFailure: (error: Error) => void
  /** Called when all partitions must be reopened at their committed offsets. */
  readonly onReset: () => void
}

/** Output records and offsets to commit, either atomically or with the offsets last. */
export interface Batch {
  readonly outputs: readonly Output[]
  readonly positions: readonly Position[]
  /** Call after the commit. `endOf` returns the offset after the last record written there. */
  readonly committed: (endOf: (place: TopicPartition) => number | undefined) => void
}

/** The interval at which tasks account for inputs without records and report their time. */
const TICK_MS = 1000
/** The processing time allowed in one turn of the event loop. */
const TURN_MS = 10
const RECORDS_BETWEEN_CLOCK_READS = 32
/** Uncommitted results of this size are committed early. At twice the size, processing waits. */
const COMMIT_BYTES = 8 * 1024 * 1024

/** A sub-topology's input partitions with the same number. They form a task once all are open. */
interface Slot {
  readonly plan: Plan
  readonly inputs: Input[]
  readonly loaded: Map<string, LoadedStore>
  task?: Task
  /** The monotonic time at which the task's results were last taken. */
  takenMs: number
}

export class Tasks {
  readonly activity: Activity
  readonly calls: Calls
  readonly queries: Queries
  readonly globals: GlobalTables
  readonly drops: Drops
  readonly keyChecks: ReadonlyMap<string, KeyCheck>
  readonly waiter: SchemaWaiter
  /** Set while a task waits for a schema. Resolves when the partitions can be reopened. */
  loading: Promise<void> | undefined
  /** Increases whenever a record has been processed or a call has ended. */
  progressCount = 0
  /** The time at which the tasks stop reading their input, in order to drain. */
  untilMs: ProgressMs = Number.POSITIVE_INFINITY
  readonly #app: Definition
  readonly #plans: readonly Plan[]
  readonly #deps: TasksDeps
  readonly #taskDeps: TaskDeps & InputDeps
  /** The highest time that any partition of each input topic is known to have reached. */
  readonly #highest = new Map<string, Highest>()
  /** The last reports that were taken from the offsets of each partition. */
  readonly #noted = new PartitionMap<string>()
  /** Some task waits for reports on the input that existed at this time. */
  #wantedMs: WallMs = -1
  readonly #slots = new Map<string, Slot>()
  readonly #inputs = new PartitionMap<Input>()
  /** The inputs and the tasks of all slots. A change replaces these lists. */
  #partitions: readonly Input[] = []
  #tasks: readonly Task[] = []
  #ticker: Timer | undefined
  /** The monotonic time of the last commit that had the results of records. */
  #busyMs = Number.NEGATIVE_INFINITY
  #openedCount = 0
  /** The position among the tasks at which the next turn begins. */
  #firstTask = 0
  #isPaused = false
  #isScheduled = false
  #isInTurn = false
  #isClosed = false
  #mustReset = false
  /** Whether the uncommitted results are large enough to be committed early. */
  #isFull = false

  constructor(app: Definition, deps: TasksDeps) {
    const { clock, log, topics } = deps
    this.#app = app
    this.#deps = deps
    this.#plans = plansOf(app.flow)
    this.waiter = deps.waiter ?? new SchemaWaiter(log)
    this.activity = new Activity(allReadersOf(app))
    this.drops = new Drops(app.name, clock, log)
    const policies = app.flow.nodes.flatMap(({ calls }) => calls ?? [])
    this.calls = new Calls(policies, { ...deps, activity: this.activity })
    this.queries = new Queries({
      waiter: this.waiter,
      topics,
      committed: (one) => this.committed(one),
    })
    this.globals = new GlobalTables(app.globals, this.queries, this.drops, this.waiter)
    const checks = app.parts.flatMap((part) => keyChecksOf(part, topics))
    this.keyChecks = new Map(checks.map((check) => [check.topic, check]))
    this.#taskDeps = {
      ...deps,
      keyChecks: this.keyChecks,
      logOnce: logOnce(log),
      app: app.name,
      spill: deps.spill ?? new Spill(),
      wallClock: deps.wallClock ?? wallClockOf(clock),
      highestOf: (topic) => this.#highest.get(topic) ?? NO_TIME,
      isBusy: () => deps.commitEveryMs > 0 && clock.monotonicMs() - this.#busyMs < TICK_MS,
      untilMs: () => this.untilMs,
      wantedMs: () => this.#wantedMs,
      onWanted: (seenMs) => {
        if (seenMs > this.#wantedMs) this.#wantedMs = seenMs
      },
      accepted: app.accepted ?? [],
      activity: this.activity,
      calls: this.calls,
      global: (store) => this.globals.rowsOf(store)!,
      onDrop: (node, reason) => this.drops.add(node.name ?? node.kind, reason),
      onProgress: (task) => this.#onProgress(task),
      onNotReady: (error) => this.#onNotReady(error),
      onUnwritable: (store) => this.#onUnwritable(store),
    }
  }

  /** Takes note of what other processes and earlier runs know of the keys. Throws UserError. */
  learnKeys(positions: readonly Position[]): void {
    for (const { topic, keys } of positions) if (keys) this.keyChecks.get(topic)?.learn(keys)
  }

  /** Whether tasks depend on the positions that other instances commit, and how urgently. */
  get watches(): 'reports' | 'time' | undefined {
    const inputs = this.partitions
    if (inputs.some(({ buffer, isOwn }) => buffer !== undefined && !isOwn)) return 'reports'
    return this.#plans.some(({ peers }) => peers.length > 0) ? 'time' : undefined
  }

  /** Learns how far other tasks have come from the positions that they have committed. */
  observe(positions: readonly Position[]): void {
    for (const position of positions) {
      const { topic, partition, reachedMs = -1, reports, ahead = NO_TIME } = position
      this.#onTime(topic, higher({ ms: reachedMs }, ahead))
      const plan = this.#plans.find(({ inputs }) => inputs.has(topic))
      if (!plan || reports === undefined || this.#noted.get(topic, partition) === reports) continue
      this.#noted.set(topic, partition, reports)
      for (const input of this.partitions) {
        if (input.buffer === undefined || input.isOwn) continue
        const own = notedReports(plan, position, input.topic)
        if (own.tasks.length > 0) input.addReports(own)
      }
      this.wake()
    }
  }

  #onTime(topic: string, time: Highest): void {
    this.#highest.set(topic, higher(this.#highest.get(topic) ?? NO_TIME, time))
  }

  get partitions(): readonly Input[] {
    return this.#partitions
  }

  /** Whether a commit can start calls, such as for a batch that is not full. */
  get hasLateCalls(): boolean {
    return this.#plans.some(({ mustDrain, part }) => {
      return mustDrain || part.nodes.some(({ kind }) => kind === 'sink')
    })
  }

  /** The number of ticks after which every partition without records has followed the others. */
  get hopsOfTime(): number {
    let hops = 0
    for (const { inputs } of this.#plans) {
      for (const { isTimed, isSorted } of inputs.values()) {
        if (isTimed) hops = Math.max(hops, 1) + Number(isSorted)
      }
    }
    return hops
  }

  partition({ topic, partition }: TopicPartition): Input | undefined {
    return this.#inputs.get(topic, partition)
  }

  open(position: Position, loaded: ReadonlyMap<string, LoadedStore>): void {
    const { topic, partition } = position
    const { slot } = this.#slotOf(position)
    const { part } = slot.plan
    this.learnKeys([position])
    const reader = this.activity.numberOf({ name: this.#app.name, topic })
    const input = new Input(slot.plan.inputs.get(topic)!, position, reader, this.#taskDeps)
    this.#inputs.set(topic, partition, input)
    slot.inputs.push(input)
    for (const [name, store] of loaded) slot.loaded.set(name, store)
    const topics = topicsOf(part)
    slot.inputs.sort((a, b) => topics.indexOf(a.topic) - topics.indexOf(b.topic))
    this.#onSlotsChanged()
    if (slot.inputs.length < topics.length) return
    slot.task = new Task(slot.plan, slot, this.#openedCount++, this.#taskDeps)
    this.#onSlotsChanged()
  }

  #onSlotsChanged(): void {
    const slots = [...this.#slots.values()]
    this.#partitions = slots.flatMap(({ inputs }) => inputs)
    this.#tasks = slots.flatMap(({ task }) => task ?? [])
  }

  /** Drops the whole task that a partition belongs to, since its inputs are processed together. */
  drop(place: TopicPartition): void {
    // The partition may already have been dropped with another one of the same task.
    if (this.partition(place) === undefined) return
    const { slot, key } = this.#slotOf(place)
    for (const input of slot.inputs) {
      this.#inputs.set(input.topic, input.partition, undefined)
      input.buffer?.clear()
    }
    this.#slots.delete(key)
    this.#onSlotsChanged()
    if (slot.task !== undefined) slot.task.isDropped = true
    this.calls.abortDropped()
    for (const { committed, lastKeys } of slot.loaded.values()) {
      void committed.close()
      void lastKeys?.close()
    }
  }

  /** Returns the partitions of a store that this instance hosts. */
  committed(store: Store): { partition: number; rows: CommittedStore }[] {
    const rows = this.globals.rowsOf(store)
    if (rows !== undefined) return [{ partition: 0, rows }]
    return [...this.#slots.values()].flatMap(({ task, loaded }) => {
      const found = loaded.get(store.name)
      if (found === undefined || task === undefined) return []
      return [{ partition: task.partition, rows: found.committed }]
    })
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches): number {
    return this.partition(batches)?.add(batches) ?? 0
  }

  /** Takes the results of all tasks, or returns undefined if there are none. */
  take(): Batch | undefined {
    const outputs: Output[] = []
    const positions: Position[] = []
    const taken: { readonly slot: Slot; readonly stores: readonly TakenStore[] }[] = []
    const reports: TopicReport[] = []
    const nowMs = this.#deps.clock.monotonicMs()
    for (const slot of this.#slots.values()) {
      const { task, inputs } = slot
      if (task === undefined || task.state === 'broken') continue
      if (task.uncommittedBytes > 0) this.#busyMs = nowMs
      const isDue = nowMs - slot.takenMs >= this.#deps.commitEveryMs
      const mayDrain = isDue || task.state === 'stopped' || this.#isFull
      const made = this.#guarded(task, () => task.take(mayDrain))
      if (made === undefined) continue
      slot.takenMs = nowMs
      for (const output of made.outputs) outputs.push(output)
      taken.push({ slot, stores: made.stores })
      reports.push(...made.reports)
      // Commit offsets even if no input moved, so that the output is fenced if we lose the task.
      for (const input of inputs) positions.push(input.committed)
    }
    this.wake()
    if (this.#mustReset) {
      this.#mustReset = false
      this.#deps.onReset()
      return undefined
    }
    if (positions.length === 0) return undefined
    const committed: Batch['committed'] = (endOf) => {
      this.#onCommitted(taken, endOf)
      this.observe(positions)
    }
    return { outputs: this.#withWatermarks(outputs, reports), positions, committed }
  }

  /** Appends the watermarks, which must follow the records that they cover. */
  #withWatermarks(outputs: Output[], made: readonly TopicReport[]): Output[] {
    const reports = Map.groupBy(made, ({ topic }) => topic)
    const { clock, topics } = this.#deps
    for (const [topic, own] of reports) {
      const tasks = own.map(({ report }) => report)
      const all = { atMs: Math.floor(clock.nowMs()), wantedMs: this.#wantedMs, tasks }
      for (const record of watermarkRecords(all, topics.partitionCount(topic))) {
        outputs.push({ topic, record, isWatermark: true })
      }
    }
    return outputs
  }

  /**
   * Aggregates are encoded only at a commit, when the record at fault is no longer known. So the
   * uncommitted records are processed again, this time with a check after each one.
   */
  #onUnwritable({ name, changelog }: Store): boolean {
    const guard = this.#app.guards.get(name)
    if (guard === undefined || (guard.isOn && !this.#mustReset)) return false
    guard.turnOn(changelog, this.#deps.topics.maxBytes(changelog))
    this.#mustReset = true
    return true
  }

  #onNotReady({ retry }: NotReadyError): void {
    this.loading ??= this.waiter.run(retry).then(
      () => {
        this.loading = undefined
        this.#mustReset = true
        this.wake()
      },
      (error: Error) => {
        if (!this.waiter.isClosed) this.#deps.onFailure(error)
      },
    )
  }

  /** Loads the schemas of fetched records. */
  prepare(fetched: readonly FetchedBatches[]): Promise<unknown> {
    const loading = fetched.flatMap((batches) => {
      const framed = this.partition(batches)?.record.framed ?? []
      return framed.map((topic) => this.waiter.prepare(new BatchReader(batches), topic))
    })
    return Promise.all(loading)
  }

  /** Stops starting new work. Running calls continue. */
  pause(): void {
    this.#isPaused = true
    this.calls.pause()
  }

  resume(): void {
    this.#isPaused = false
    this.calls.resume()
    this.wake()
  }

  /**
   * Stops processing records of partitions that are about to be dropped. Resolves when their calls
   * have finished or are waiting for a retry.
   */
  async finish(places: readonly TopicPartition[]): Promise<void> {
    const tasks = this.#tasksOf(places)
    for (const task of tasks) this.#guarded(task, () => task.finish())
    await this.calls.idle(tasks)
  }

  /** Whether any of these partitions has calls running whose results another commit would take. */
  isDraining(places: readonly TopicPartition[]): boolean {
    return this.#tasksOf(places).some((task) => {
      return task.isFlushing || (task.hasUnfinished && !task.isHalted)
    })
  }

  /** Returns when the most recent of the running calls of these partitions began. */
  lastStartMs(places: readonly TopicPartition[]): number {
    return this.calls.lastStartMs(this.#tasksOf(places))
  }

  #tasksOf(places: readonly TopicPartition[]): Task[] {
    return places.flatMap((place) => {
      return this.partition(place) === undefined ? [] : (this.#slotOf(place).slot.task ?? [])
    })
  }

  /** Synchronously processes every available record, without yielding to the event loop. */
  processAll(): void {
    while (!this.#isClosed && !this.#turn());
  }

  close(): void {
    this.#isClosed = true
    this.#ticker?.cancel()
    for (const input of this.partitions) this.drop(input)
    this.calls.close()
    this.waiter.close()
    this.drops.close()
    this.queries.close()
  }

  /** Calls `tick` periodically from now on. */
  startTicking(): void {
    if (this.#isClosed) return
    this.#ticker = this.#deps.clock.after(TICK_MS, () => {
      this.startTicking()
      const hasReports = this.#app.flow.writers.size > 0
      if (hasReports || this.hopsOfTime > 0) this.tick()
    })
  }

  /** Lets each task account for its inputs without records, and report its time downstream. */
  tick(): void {
    if (this.#isPaused) return
    for (const input of this.partitions) {
      if (input.plan.isFollowed) input.lookAhead()
      this.#onTime(input.topic, higher({ ms: input.highestMs }, input.ahead ?? NO_TIME))
    }
    for (const task of this.#tasks) {
      if (task.state === 'running') this.#guarded(task, () => task.tick())
    }
    this.wake()
    this.#deps.onFinished(false)
  }

  #slotOf({ topic, partition }: TopicPartition): { slot: Slot; key: string } {
    const at = this.#plans.findIndex(({ part }) => topicsOf(part).includes(topic))
    const key = `${at}/${partition}`
    const slot = this.#slots.getOrInsertComputed(key, () => {
      return { plan: this.#plans[at]!, inputs: [], loaded: new Map(), takenMs: -Infinity }
    })
    return { slot, key }
  }

  #onProgress(task: Task): void {
    this.progressCount++
    if (this.#isInTurn) return
    this.#deps.onFinished(task.isFlushing && !task.hasUnfinished)
    this.wake()
  }

  /** Schedules processing, because records may have become available. */
  wake(): void {
    if (this.#isScheduled || this.#isClosed) return
    this.#isScheduled = true
    this.#deps.clock.soon(() => {
      this.#isScheduled = false
      if (!this.#isClosed && !this.#turn()) this.wake()
    })
  }

  /** Processes records for one time slice. Returns false if work remains. */
  #turn(): boolean {
    if (this.#mustReset) this.#deps.onFinished(true)
    if (this.#isPaused || this.#mustReset) return true
    const untilMs = this.#deps.clock.monotonicMs() + TURN_MS
    const before = this.progressCount
    const tasks = this.#tasks
    let sizeBytes = 0
    for (const task of tasks) if (task.state !== 'broken') sizeBytes += task.uncommittedBytes
    let isDone = true
    this.#isInTurn = true
    // Begin after the task that ran last, so that one backlog does not delay the other tasks.
    for (let i = 0; i < tasks.length && isDone && sizeBytes < 2 * COMMIT_BYTES; i++) {
      const task = tasks[this.#firstTask++ % tasks.length]!
      const otherBytes = sizeBytes - task.uncommittedBytes
      const roomBytes = 2 * COMMIT_BYTES - otherBytes
      isDone = this.#guarded(task, () => this.#work(task, untilMs, roomBytes)) ?? true
      sizeBytes = otherBytes + task.uncommittedBytes
    }
    this.#isInTurn = false
    const wasFull = this.#isFull
    this.#isFull = sizeBytes >= COMMIT_BYTES
    if (this.progressCount > before) this.#deps.onFinished(this.#isFull)
    else if (this.#isFull && !wasFull) this.#deps.onFinished(true)
    return isDone
  }

  /** Runs one task. Returns false if the time slice ran out. */
  #work(task: Task, untilMs: number, roomBytes: number): boolean {
    for (let count = 1; !task.isDropped; count++) {
      // A paused timer has not been set again yet, so a record would overtake its next firings.
      if (this.calls.isYielding) return false
      if (!task.step()) break
      this.progressCount++
      if (count % RECORDS_BETWEEN_CLOCK_READS > 0) continue
      if (task.uncommittedBytes >= roomBytes) return true
      if (this.#deps.clock.monotonicMs() > untilMs) return false
    }
    return true
  }

  /** Stops the application on an error that no record is to blame for, such as a corrupt batch. */
  #guarded<T>(task: Task, run: () => T): T | undefined {
    try {
      return run()
    } catch (cause) {
      task.stop(new Error(`${this.#app.name} failed: ${messageOf(cause)}`, { cause }), false)
      return undefined
    }
  }

  #onCommitted(
    taken: readonly { readonly slot: Slot; readonly stores: readonly TakenStore[] }[],
    endOf: (place: TopicPartition) => number | undefined,
  ): void {
    for (const { slot, stores } of taken) {
      const { partition } = slot.task!
      for (const { store, changes, written } of stores) {
        const end = typeof written === 'number' ? written : endOf({ topic: written, partition })
        if (end === undefined) continue
        const rows = new Map<string, StoredValue | null>()
        for (const { storeKey, kept } of changes) rows.set(storeKey, kept)
        slot.loaded.get(store.name)!.committed.write(rows, end)
        if (changes.length > 0) this.queries.onChange(store, changes)
      }
      slot.task!.onCommitted()
    }
  }
}
