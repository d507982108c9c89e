/**
 * A task runs one partition of a sub-topology. Its lanes choose what to process next, and it
 * buffers the results until the next commit.
 */

import { assert } from '../../../base/assert.ts'
import { bytesOf } from '../../../base/byte-text.ts'
import { messageOf, UserError } from '../../../base/errors.ts'
import { durationText } from '../../../base/units.ts'
import type { Activity } from '../../client/keep-alive/activity.ts'
import type { NotReadyError } from '../../client/topics/codec.ts'
import { CallQueue } from '../flow/calls/call-queue.ts'
import type { RowChange } from '../flow/tables/table.ts'
import type { Backfill, Forward, Keeper, LoadedStore, Node } from '../graph/graph.ts'
import { partitionBy } from '../graph/partitioners.ts'
import { migrationNotesOf } from '../migrations/notes.ts'
import { isSamePosition, type Notes, type Output, type Position } from '../partition.ts'
import { BadTime, failedRecord } from '../record-error.ts'
import { changelogKey, uint32Text } from '../state/layout.ts'
import { isRowCodec } from '../stores/foreign-records.ts'
import { lostPartOf } from '../stores/lossy-state.ts'
import { notReadyIn } from '../stores/schema-codecs.ts'
import type { Store } from '../stores/store.ts'
import { type Change, decoded, keyTextOf } from '../stores/store-cache.ts'
import { formHeaders } from '../stores/store-form.ts'
import { Moment, type ProgressMs } from '../time/stamp.ts'
import type { Input } from './input.ts'
import type { KeyCheck } from './key-check.ts'
import type { Worker } from './lane.ts'
import { ROW_MISSING } from './lookups.ts'
import type { Plan } from './plan.ts'
import { NO_HEADERS } from './results.ts'
import { Steps, type StepsDeps, type StepsOwner } from './steps.ts'
import { Operators, type OperatorsDeps } from './task-operators.ts'
import { TaskTime, type TopicReport } from './task-time.ts'

/** The span of event time that the running calls of a task with timers can cover. */
const CALLS_SPAN_MS = 3_600_000
/** The limit on the records of one task whose calls have not finished. */
const UNFINISHED_BYTES_MAX = 4 * 1024 * 1024
/** Stores estimate their changes from samples, so the size of the input is a lower bound. */
const STATE_BYTES_PER_INPUT_BYTE = 0.25

export interface TaskDeps extends StepsDeps, OperatorsDeps {
  readonly activity: Activity
  readonly keyChecks: ReadonlyMap<string, KeyCheck>
  /** Whether the process has had records recently, so that more watermarks are likely to follow. */
  readonly isBusy: () => boolean
  readonly mayCommitInPart?: boolean
  /** Called when asynchronous work has finished. */
  readonly onProgress: (task: Task) => void
  readonly onFailure: (error: Error) => void
  /** Called when the task must be redone, because it has met a schema that is not loaded. */
  readonly onNotReady: (error: NotReadyError) => void
  /** Called when a store's changes cannot be written. Returns true if the task will be redone. */
  readonly onUnwritable: (store: Store) => boolean
}

export interface TakenStore {
  readonly store: Store
  readonly changes: readonly Change[]
  /** The topic to which the changes are written, or else the offset of the table's own topic. */
  readonly written: string | number
}

export interface Taken {
  readonly outputs: readonly Output[]
  readonly stores: readonly TakenStore[]
  readonly reports: readonly TopicReport[]
}

export class Task implements StepsOwner, Worker {
  readonly partition: number
  readonly serial: number
  readonly inputs: readonly Input[]
  readonly plan: Plan
  readonly queue: CallQueue | undefined
  /** When 'stopped', results so far are still committed. When 'broken', nothing more is. */
  state: 'running' | 'stopped' | 'broken' = 'running'
  isDropped = false
  readonly #deps: TaskDeps
  readonly #steps: Steps
  readonly #time: TaskTime
  readonly #operators: Operators
  readonly #keepers: readonly Keeper[]
  /** For each input, the step of each of its source nodes. */
  readonly #entrances: ReadonlyMap<Input, readonly (readonly [Node, () => void])[]>
  readonly #aheadMax: number
  /** The changes to restored tables that precede all other work. */
  readonly #firstSteps: ((start: Moment) => void)[] = []
  /** The checks of each store, and the input with whose offset they are noted. */
  readonly #checks = new Map<Node, { input: Input } & Pick<LoadedStore, 'samples' | 'keyCheck'>>()
  /** Whether an operator's time has advanced since the last commit. */
  #hasTimePassed = false
  /** Whether the task has done more than follow watermarks since then, or a tick has passed. */
  #isCommitDue = false
  #inputBytes = 0
  /** When the task was opened, by the clock of the records' timestamps. */
  readonly #openedMs: number
  /** Whether the task has stopped because its partitions are released, and not for an error. */
  #isFinishing = false
  /** Records up to this place start without waiting for the running calls. */
  #callsToMs: ProgressMs
  /** The commit that is being prepared while it waits for calls. No record starts meanwhile. */
  #flush: { at: number; readonly stores: TakenStore[] } | undefined

  constructor(
    plan: Plan,
    parts: { readonly inputs: readonly Input[]; readonly loaded: ReadonlyMap<string, LoadedStore> },
    serial: number,
    deps: TaskDeps,
  ) {
    const { inputs, loaded } = parts
    const partition = inputs[0]!.partition
    this.plan = plan
    this.inputs = inputs
    this.partition = partition
    this.serial = serial
    this.#deps = deps
    this.#openedMs = deps.clock.nowMs()
    const steps = new Steps(plan, this, deps)
    this.#steps = steps
    this.#time = new TaskTime(plan, inputs, this, deps)
    const limits = plan.part.nodes.map(({ calls }) => calls?.aheadMax ?? 0)
    const isOnlyEach = plan.part.nodes.every(({ calls, kind }) => !calls || kind === 'each')
    this.#aheadMax = isOnlyEach && !plan.mustDrain ? Infinity : Math.max(...limits)
    this.queue = this.#aheadMax === Infinity ? new CallQueue(() => this.onProgress()) : undefined
    this.#callsToMs = plan.part.nodes.some(({ kind }) => kind === 'timers') ? -1 : Infinity
    const { lanes } = this.#time
    const fail = (error: Error) => this.stop(error, false)
    this.#operators = new Operators({ plan, partition, inputs, steps, lanes, loaded, fail }, deps)
    this.#entrances = new Map(
      inputs.map((input) => {
        const checkKey = input.plan.meets && deps.keyChecks.get(input.topic)?.checkerOf(input)
        const entrances = input.nodes.map((node) => {
          const forward = this.#operators.entranceOf(node)
          const enter = () => {
            checkKey?.(node)
            this.#enter(input, node, forward)
          }
          return [node, enter] as const
        })
        return [input, entrances]
      }),
    )
    this.#keepers = [...this.#operators.keepers.values()]
    for (const node of plan.part.stores) {
      const { seed, backfill, samples = [], keyCheck } = loaded.get(node.store!.name)!
      const input = inputs.find(({ topic }) => topic === node.store!.changelog) ?? inputs[0]!
      this.#checks.set(node, { input, samples, keyCheck })
      if (seed !== undefined) this.#log(node.store!, seed.splice(0))
      if (backfill !== undefined)
        this.#firstSteps.push((start) => this.#backfill(node, backfill, start))
    }
    for (const node of plan.part.stores) {
      const { staleRows } = loaded.get(node.store!.name)!
      // The rows are deleted first, because the time of their tombstones is lost.
      if (staleRows?.length)
        inputs.find(({ nodes }) => nodes[0] === node)!.gap?.open(0, this.#openedMs)
      if (staleRows) this.#firstSteps.push((start) => this.#delete(node, staleRows, start))
    }
  }

  /** Whether no more calls start. Calls that a commit has to wait for continue after a stop. */
  get isHalted(): boolean {
    if (this.isDropped || this.state === 'broken') return true
    if (this.state === 'running' || this.queue === undefined) return false
    return !(this.#isFinishing && this.queue.isOvertaken)
  }

  /** An estimate of the memory that the next commit will release. */
  get uncommittedBytes(): number {
    const weight = this.plan.part.stores.length === 0 ? 0 : STATE_BYTES_PER_INPUT_BYTE
    let stateBytes = 0
    for (const keeper of this.#keepers) stateBytes += keeper.uncommittedBytes ?? 0
    return this.#steps.results.releasedBytes + Math.max(stateBytes, this.#inputBytes * weight)
  }

  get hasUnfinished(): boolean {
    return this.#steps.results.unfinishedCount > 0
  }

  /** Whether a commit is being prepared, and `take` must be called again when calls have ended. */
  get isFlushing(): boolean {
    return this.#flush !== undefined && this.state !== 'broken'
  }

  onProgress(): void {
    this.#deps.onProgress(this)
  }

  onTime(): void {
    this.#hasTimePassed = true
  }

  stop(error: Error, isConsistent: boolean): void {
    if (this.state === 'broken') return
    const notReady = notReadyIn(error)
    this.#isFinishing = false
    this.state = isConsistent && notReady === undefined ? 'stopped' : 'broken'
    if (notReady === undefined) this.#deps.onFailure(error)
    else this.#deps.onNotReady(notReady)
  }

  /** Stops before the partitions are dropped. */
  finish(): void {
    if (this.state !== 'running') return
    this.state = 'stopped'
    this.#isFinishing = true
  }

  /** Does the next piece of work. Returns false if there is none or it cannot be done yet. */
  step(): boolean {
    if (this.state === 'broken') return false
    if (this.#firstSteps.length > 0) this.#runFirstSteps()
    return this.state === 'running' && this.#flush === undefined
      ? this.#time.step()
      : this.#time.finishStep()
  }

  #runFirstSteps(): void {
    const start = new Moment(0, `\0${uint32Text(this.partition)}`, this.#deps.wallClock.nowMs())
    for (const step of this.#firstSteps.splice(0)) step(start)
  }

  /** Deletes rows as tombstones would, so that the operators after the table retract them. */
  #delete(table: Node, rows: NonNullable<LoadedStore['staleRows']>, start: Moment): void {
    const forward = this.#operators.entranceOf(table)
    for (const [storeKey, timestampMs] of rows.splice(0)) {
      const key = table.store!.key.decode(bytesOf(storeKey))
      this.run(start.deferred(), () => forward(key, null, timestampMs))
    }
  }

  /** Gives the rows of a table to the operators that were added to it. */
  #backfill(table: Node, { rows, takers }: Backfill, start: Moment): void {
    const store = table.store!
    for (const { node } of takers) {
      const forward = this.#operators.follower(table, node)
      const add = (key: unknown, after: unknown, timestampMs: number) => {
        const change: RowChange = { before: undefined, after }
        if (after !== undefined) this.run(start.deferred(), () => forward(key, change, timestampMs))
      }
      // A row whose changes are still on their way is given as it was before them.
      const changing = new Set<string>()
      for (const { key, value, timestampMs } of this.#operators.waitingFor(table, node)) {
        const storeKey = keyTextOf(store.key, key)
        if (!changing.has(storeKey)) add(key, (value as RowChange).before, timestampMs)
        changing.add(storeKey)
      }
      for (const [storeKey, { value, timestampMs }] of rows) {
        if (changing.has(storeKey)) continue
        add(store.key.decode(bytesOf(storeKey)), decoded(store, value), timestampMs)
      }
    }
    rows.length = 0
    for (const { note } of takers) this.#steps.results.released.push(note)
  }

  hasRoom(): boolean {
    if (!this.plan.hasCalls) return true
    if (this.queue?.hasRoom() === false) return false
    const { unfinishedCount, unfinishedBytes } = this.#steps.results
    if (unfinishedCount < this.#aheadMax && unfinishedBytes < UNFINISHED_BYTES_MAX) return true
    this.#steps.flush()
    return false
  }

  /**
   * A running call can set a timer that repeats throughout a gap. Its firings are steps of their
   * own only if they come before the record after the gap has started.
   */
  mayStart(placeMs: ProgressMs): boolean {
    if (placeMs <= this.#callsToMs) return true
    if (!this.hasUnfinished) this.#callsToMs = placeMs + CALLS_SPAN_MS
    else this.#steps.flush()
    return placeMs <= this.#callsToMs
  }

  flush(): void {
    this.#steps.flush()
  }

  run(moment: Moment | undefined, work: () => void): void {
    this.#hasTimePassed = this.#isCommitDue = true
    this.#steps.open(undefined, moment)
    try {
      this.#steps.undo.begin()
      work()
    } finally {
      this.#steps.close()
    }
  }

  process(input: Input): boolean {
    this.#deps.activity.enter(input.reader, this.partition, input.record.offset)
    this.#steps.open(input, input.moment)
    try {
      if (!input.isOwn || !this.#isControl(input)) return this.#runRecord(input)
      input.shift()
      return true
    } finally {
      this.#steps.close()
      this.#deps.activity.leave()
    }
  }

  /** Handles a record of a repartition topic that is not meant for the operators. */
  #isControl(input: Input): boolean {
    if (input.record.hasKey) return this.#isRerouted(input)
    if (!input.record.isWatermark) this.#steps.drop(input.nodes[0]!, 'null_key')
    return true
  }

  /** Passes on a record that was repartitioned before the present partitioner was chosen. */
  #isRerouted(input: Input): boolean {
    if (input.nodes[0]!.source!.isAddressed) return false
    const partitioner = this.#deps.topics.partitionerOf(input.topic)
    const count = this.#deps.topics.partitionCount(input.topic)
    const partition = partitionBy(partitioner, input.record.keyBytes!, count)
    if (partition === this.partition) return false
    this.#steps.send(input.topic, { ...input.record.consumed(true), partition })
    return true
  }

  /** Passes the current record to its source nodes. Returns false if it remains unprocessed. */
  #runRecord(input: Input): boolean {
    this.#isCommitDue = true
    const entrances = this.#entrances.get(input)!
    let hasFailed = false
    for (const [node, enter] of entrances) {
      const failure = this.#steps.attempt(enter)
      if (failure === undefined) continue
      if (failure.cause === ROW_MISSING) return false
      hasFailed = true
      const failed = failedRecord(node.source!.handler ?? this.#deps.app, input.record.consumed())
      const error = this.#steps.giveUp(node, failed, failure.cause)
      if (error === undefined) continue
      this.stop(error, node === entrances[0]![0])
      return false
    }
    this.#inputBytes += input.record.sizeBytes
    input.shift(hasFailed)
    // The record may have brought the row for which another input is waiting.
    if (this.inputs.length > 1) for (const other of this.inputs) other.waitMs = other.minWaitMs
    return true
  }

  /** Accounts for inputs without records, and makes the next commit report the time downstream. */
  tick(): void {
    this.#isCommitDue = true
    this.#time.tick()
  }

  /**
   * Takes the output and changes since the last call. Returns undefined if there are none, or if
   * calls must finish first. Unless `mayDrain`, it does not begin to wait for calls.
   */
  take(mayDrain: boolean): Taken | undefined {
    const { mustDrain } = this.plan
    const { stores } = this.plan.part
    if (this.#firstSteps.length > 0) this.#runFirstSteps()
    if (mayDrain || this.#flush !== undefined) this.#steps.flush()
    if (this.#flush === undefined) {
      if (mustDrain && this.hasUnfinished && !mayDrain) return undefined
      if (!this.#hasNews() && !(mustDrain && this.hasUnfinished)) return undefined
      this.#flush = { at: 0, stores: [] }
    }
    // Flush upstream stores first, so that the updates they forward are part of this commit.
    const flush = this.#flush
    for (; this.#isDrained(); flush.at++) {
      const node = stores[flush.at]
      if (node === undefined) return this.#finishTaking(flush.stores)
      if (!isTakenLast(node)) this.#takeStore(node, flush.stores)
    }
    return undefined
  }

  /** Finishes the work that records have left. Returns false if a commit must wait for calls. */
  #isDrained(): boolean {
    if (this.plan.mustDrain) {
      do {
        while (this.step());
        this.#steps.flush()
      } while (this.step())
    }
    return this.state !== 'broken' && !(this.plan.mustDrain && this.hasUnfinished)
  }

  #finishTaking(stores: TakenStore[]): Taken | undefined {
    assert(this.#time.isDrained, 'a commit leaves no record between two stages')
    this.#operators.trimHistories()
    for (const node of this.plan.part.stores) if (isTakenLast(node)) this.#takeStore(node, stores)
    if (this.state === 'broken') return undefined
    this.#flush = undefined
    this.#hasTimePassed = this.#isCommitDue = false
    this.#inputBytes = 0
    const { reports, notes } = this.#time.takeReports()
    for (const input of this.inputs) {
      const position = this.#positionOf(input)
      input.committed = { ...position, ...this.#notesOf(input, notes) }
      input.doneCount = input.nextOffset - position.offset
    }
    return { outputs: this.#steps.results.take(), stores, reports }
  }

  /** Returns what to commit with the offset of an input. */
  #notesOf(input: Input, { reports }: Notes): Notes {
    const table = input.nodes[0]!.store
    const checks = [...this.#checks.values()].filter((one) => one.input === input)
    const samples = checks
      .flatMap((one) => one.samples ?? [])
      .map((one) => [one.probe.name, one.note])
    const defaults = checks.flatMap(({ keyCheck: one }) =>
      one?.note ? [[one.store.name, one.note]] : [],
    )
    return {
      ...migrationNotesOf(input.committed),
      reports: input === this.inputs[0] ? reports : undefined,
      keys: this.#deps.keyChecks.get(input.topic)?.notes,
      gap: input.gap?.note,
      ahead: input.ahead,
      hasOldTimestamps: input.timestamps.isBehind || undefined,
      loggedAs: table && this.#deps.topics.backupOf(table) && table.name,
      isFirstBacklog: this.#isInFirstBacklog(input) || undefined,
      samples: samples.length > 0 ? Object.fromEntries(samples) : undefined,
      keyDefaults: defaults.length > 0 ? Object.fromEntries(defaults) : undefined,
    }
  }

  /** Whether lookups can still precede a row that an input's table had at the first start. */
  #isInFirstBacklog({ nodes: [table], isCaughtUp, highestMs }: Input): boolean {
    const { firstBacklog } = this.#operators
    if (!firstBacklog.has(table!)) return false
    const passedMs = Math.min(...Array.from(this.#time.lanes.values(), (lane) => lane.passedMs))
    if (passedMs >= this.#openedMs || (isCaughtUp && passedMs >= highestMs))
      firstBacklog.end(table!)
    return firstBacklog.has(table!)
  }

  /** Returns the position before an input's oldest record whose results are not complete. */
  #positionOf(input: Input): Position {
    return this.#steps.results.oldestOf(input)?.from ?? input.position()
  }

  #hasNews(): boolean {
    const { results } = this.#steps
    const isRunning = this.state === 'running'
    if (this.uncommittedBytes > 0 || results.hasFinished) return true
    if (isRunning && this.#time.hasNews) return true
    // Every upstream commit sends a watermark to every partition, and most of them change nothing.
    const canWait = isRunning && !this.#isCommitDue && this.#deps.isBusy()
    if (canWait && !this.plan.hasCalls && this.inputs.some(({ isOwn }) => isOwn)) return false
    if (this.#hasTimePassed) return true
    return this.inputs.some((input) => {
      if (input.ahead !== undefined && input.ahead !== input.committed.ahead) return true
      return !isSamePosition(this.#positionOf(input), input.committed)
    })
  }

  #takeStore(node: Node, stores: TakenStore[]): void {
    const store = node.store!
    const steps = this.#steps
    steps.open(undefined, undefined)
    try {
      steps.undo.begin()
      const changes = this.#operators.keepers.get(node)!.take()
      const topic = this.#log(store, changes)
      const { samples = [], keyCheck } = this.#checks.get(node)!
      for (const sample of samples) sample.update(changes)
      if (keyCheck !== undefined) changes.every(({ storeKey }) => keyCheck.add(storeKey))
      const lostPart = lostPartOf(store, changes)
      if (lostPart !== undefined) {
        const text =
          `the state of ${store.name} contains ${lostPart}, which JSON does not preserve. Use ` +
          'plain objects and arrays, numbers for times and null for gaps, or pass a codec'
        this.stop(new UserError(`${this.#deps.app}: ${text}`), false)
      }
      const input = this.inputs.find((one) => one.topic === store.changelog)
      stores.push({ store, changes, written: topic ?? input!.nextOffset })
    } catch (cause) {
      const text = `${this.#deps.app} cannot write the state of ${store.name}: ${messageOf(cause)}`
      if (this.#deps.onUnwritable(store)) this.state = 'broken'
      else this.stop(new Error(text, { cause }), false)
    }
    steps.close()
    steps.flush()
  }

  onCommitted(): void {
    for (const keeper of this.#keepers) keeper.onCommitted()
  }

  /** Writes changes to a store's changelog. Returns its name, unless that is an input topic. */
  #log(store: Store, changes: readonly Omit<Change, 'key' | 'value'>[]): string | undefined {
    const topic = store.isCopy ? this.#deps.topics.backupOf(store) : store.changelog
    if (topic === undefined || changes.length === 0) return topic
    let headers = formHeaders(store)
    const last = changes.at(-1)!
    const hasInterim = this.#deps.mayCommitInPart === true && last.interim !== undefined
    const all = hasInterim ? [{ ...last, kept: last.interim!() }, ...changes] : changes
    for (const { storeKey, kept, timestampMs } of all) {
      const record = {
        key: bytesOf(changelogKey(store.kind, storeKey)),
        value: kept === null ? null : bytesOf(kept.value),
        partition: this.partition,
        timestampMs,
        headers,
      }
      const output = { topic, record }
      this.#steps.checkSize(output)
      this.#steps.results.released.push(output)
      headers = NO_HEADERS
    }
    return topic
  }

  /** Stops at a valid row that the internal topics do not accept, instead of dead-lettering it. */
  #checkRowSize(table: Store, { length }: Buffer): void {
    const { topics, app } = this.#deps
    if (length <= (topics.rowBytesMax ?? Infinity) || topics.backupOf(table) === undefined) return
    const text =
      `table ${table.name} has a row of ${length} bytes, which the internal topics of ${app} do ` +
      'not accept; raise their max.message.bytes to three times that size, and restart'
    this.stop(new UserError(text, 1, { code: 'oversized' }), false)
  }

  #enter(input: Input, node: Node, forward: Forward): void {
    const { timestampMs } = input.record
    const { topic, maxAheadMs = input.plan.lenientAheadMs, handler, dead } = node.source!
    input.record.checkTime()
    if (handler !== undefined) {
      if (maxAheadMs !== Infinity) checkTimestamp(input, maxAheadMs, dead)
      forward(null, input.record.consumed(), timestampMs)
    } else if (node.store !== undefined && !input.record.hasKey) {
      this.#steps.drop(node, 'null_key')
    } else {
      const key = input.record.key(topic)
      const value = input.record.value(topic)
      checkTimestamp(input, maxAheadMs, dead)
      const rows = node.store?.value
      if (rows !== undefined && value !== null && isRowCodec(rows)) {
        const bytes = input.record.valueBytes!
        this.#checkRowSize(node.store!, bytes)
        rows.remember(value, bytes, input.record.rawHeaders)
      }
      forward(key, value, timestampMs)
    }
  }
}

function checkTimestamp(input: Input, maxAheadMs: number, dead: string | undefined): void {
  const { timestampMs } = input.record
  if (timestampMs < 0) throw new BadTime('the record has no timestamp')
  const aheadMs = input.aheadMs(timestampMs, maxAheadMs)
  if (aheadMs > 0) {
    throw new BadTime(
      `the timestamp is ${durationText(aheadMs)} ahead of this machine's clock, so a run on a ` +
        'later day may accept it',
    )
  }
  // A record that would have failed when it was written also fails on a later day.
  const wasAheadMs = dead === undefined ? 0 : input.outlierAheadMs(maxAheadMs)
  if (wasAheadMs <= maxAheadMs) return
  throw new BadTime(`the time is ${durationText(wasAheadMs)} ahead of its timestamp`)
}

/** Whether a store emits nothing at a commit, and can change until the last call has ended. */
function isTakenLast({ kind, pending }: Node): boolean {
  return kind === 'each' || kind === 'timers' || pending !== undefined
}
