/**
 * A task runs one partition of a sub-topology. It processes records in timestamp order and buffers
 * their results until the next commit.
 */

import { bytesOf } from '../../base/byte-text.ts'
import type { Clock } from '../../base/clock.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import type { ProducerRecord } from '../../client/producer.ts'
import { isSamePosition, type Output, type Position } from '../partition.ts'
import { BadTime, failedRecord } from '../record-error.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import type { Activity } from '../watchdog/activity.ts'
import type { Change } from './cells.ts'
import type { Forward, Keeper, LoadedStore, Node, TaskContext } from './graph.ts'
import type { Input } from './input.ts'
import type { Partitioner } from './key-rules.ts'
import { changelogKey } from './layout.ts'
import { type OrderDeps, TaskOrder } from './order/task-order.ts'
import type { Plan } from './plan.ts'
import { NO_HEADERS } from './results.ts'
import { Steps, type StepsDeps, type StepsOwner } from './steps.ts'
import type { Store } from './store.ts'
import { formHeaders } from './store-form.ts'
import { type OperatorClock, TaskTime, type TimeDeps } from './task-time.ts'
import { type Report, reportsOf } from './watermarks.ts'

const HOUR_MS = 3_600_000
/** The limit on the records of one task whose calls have not finished. */
const UNFINISHED_BYTES_MAX = 4 * 1024 * 1024
/** Stores estimate their changes from samples, so the size of the input is a lower bound. */
const STATE_BYTES_PER_INPUT_BYTE = 0.25

export interface TaskDeps extends StepsDeps, TimeDeps, OrderDeps {
  readonly clock: Clock
  readonly activity: Activity
  readonly isEager: boolean
  readonly mayCommitInPart?: boolean
  /** Returns the partitioner of a topic, if it is known not to be the default one. */
  readonly partitionerOf: (topic: string) => Partitioner | undefined
  /** Returns the changelog of a table whose own topic may lose rows to retention. */
  readonly backupOf: (store: Store) => string | undefined
  readonly global: (store: Store) => CommittedStore
  /** Called when asynchronous work has finished. */
  readonly onProgress: (task: Task) => void
  readonly onFailure: (error: Error) => void
  /** Called when a store's changes cannot be written. Returns true if the task will be redone. */
  readonly onUnwritable: (store: Store) => boolean
}

export interface TakenStore {
  readonly store: Store
  readonly changes: readonly Change[]
  /** For a table read from a topic, the offset up to which the store reflects that topic. */
  readonly copiedTo: number | undefined
}

export interface Taken {
  readonly outputs: readonly Output[]
  readonly stores: readonly TakenStore[]
  readonly reports: readonly { readonly topic: string; readonly report: Report }[]
}

/** Thrown by a lookup that has found no row yet, to undo the record and try it again later. */
const ROW_MISSING = Symbol('row missing')

export class Task implements StepsOwner {
  readonly partition: number
  readonly serial: number
  readonly inputs: readonly Input[]
  readonly plan: Plan
  /** When 'stopped', results so far are still committed. When 'broken', nothing more is. */
  state: 'running' | 'stopped' | 'broken' = 'running'
  isDropped = false
  readonly #deps: TaskDeps
  readonly #loaded: ReadonlyMap<string, LoadedStore>
  readonly #steps: Steps
  readonly #time: TaskTime
  readonly #order: TaskOrder
  readonly #keepers = new Map<Node, Keeper>()
  /** For each input, the step of each of its source nodes. */
  readonly #entrances: readonly (readonly (readonly [Node, () => void])[])[]
  /** The operators that may have a backlog of results. */
  readonly #timed: readonly Keeper[]
  readonly #aheadMax: number
  /** Whether the results of an operator depend on the order of the records. */
  readonly #needsOrder: boolean
  /** Whether time has advanced since the last commit, or must be reported downstream. */
  #hasTimePassed = false
  #inputBytes = 0
  /** The commit that is being prepared while it waits for calls. No record starts meanwhile. */
  #flush: { at: number; readonly stores: TakenStore[] } | undefined
  /** The cached wall-clock time, which suffices to validate timestamps that are not ahead of it. */
  #nowMs = Number.NEGATIVE_INFINITY

  constructor(
    plan: Plan,
    parts: { readonly inputs: readonly Input[]; readonly loaded: ReadonlyMap<string, LoadedStore> },
    serial: number,
    deps: TaskDeps,
  ) {
    this.plan = plan
    this.inputs = parts.inputs
    this.partition = this.inputs[0]!.index
    this.serial = serial
    this.#deps = deps
    this.#loaded = parts.loaded
    this.#steps = new Steps(plan, this, deps)
    this.#time = new TaskTime(plan, this.inputs, deps)
    this.#order = new TaskOrder(plan, this.inputs, deps)
    const limits = plan.part.nodes.map(({ calls }) => calls?.aheadMax ?? 0)
    const isOnlyEach = plan.part.nodes.every(({ calls, kind }) => !calls || kind === 'each')
    this.#aheadMax = isOnlyEach && !plan.mustDrain ? Infinity : Math.max(...limits)
    this.#needsOrder = this.#order.hasSinks || plan.part.nodes.some((node) => node.needsOrder)
    const opened = this.#open()
    this.#timed = [...this.#keepers.values()].filter(({ resume }) => resume !== undefined)
    this.#entrances = this.inputs.map((input) => {
      return input.nodes.map((node) => {
        const forward = opened.get(node)!
        return [node, () => this.#process(input, node, forward)] as const
      })
    })
    this.#seedBackups()
  }

  /** Whether no more calls start. Calls that a commit has to wait for continue after a stop. */
  get isHalted(): boolean {
    if (this.isDropped || this.state === 'broken') return true
    return this.state === 'stopped' && this.#aheadMax === Infinity
  }

  /** An estimate of the memory that the next commit will release. */
  get uncommittedBytes(): number {
    const weight = this.plan.part.stores.length === 0 ? 0 : STATE_BYTES_PER_INPUT_BYTE
    let stateBytes = 0
    for (const keeper of this.#keepers.values()) stateBytes += keeper.uncommittedBytes ?? 0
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

  stop(error: Error, isConsistent: boolean): void {
    if (this.state === 'broken') return
    this.state = isConsistent ? 'stopped' : 'broken'
    this.#deps.onFailure(error)
  }

  /** Opens downstream operators first, so that no record is emitted into a closed one. */
  #open(): Map<Node, Forward> {
    const { nodes } = this.plan.part
    const opened = new Map<Node, Forward>()
    const open = (node: Node): Forward => {
      const known = opened.get(node)
      if (known !== undefined) return known
      const forward = node.open(this.#contextOf(node), (port) => {
        // Merging two `updates()` streams of one table delivers each record twice.
        const takers = nodes.flatMap((taker) => {
          const edges = taker.inputs.filter((edge) => edge.node === node && edge.port === port)
          return edges.map(({ serial = 0 }) => ({ taker, serial }))
        })
        takers.sort((a, b) => a.serial - b.serial)
        const all = joined(takers.map(({ taker }) => open(taker)))
        const emitsLater = node.store !== undefined || node.calls !== undefined || node.isTimed
        return all !== undefined && emitsLater ? this.#steps.isolated(node, port, all) : all
      })
      opened.set(node, forward)
      return forward
    }
    for (const node of nodes) open(node)
    return opened
  }

  #contextOf(node: Node): TaskContext {
    const steps = this.#steps
    const clock = this.#time.clockOf(node)
    const ordered = this.#order.sinkOf(node)
    return {
      partition: this.partition,
      undo: steps.undo,
      isEager: this.#deps.isEager,
      isInOrder: clock?.plan.isInOrder ?? true,
      calls: steps.callsOf(node),
      streamTime: clock === undefined ? (ms) => ms : (ms) => Math.min(ms, clock.passedMs),
      headers: () => steps.headers,
      send: (topic, record) => {
        const placed = node.sink?.isOwn ? this.#placed(topic, record) : record
        steps.send(topic, placed, ordered && (steps.orderMs ?? ordered.reachedMs))
      },
      load: (store) => this.#loaded.get(store.name)!,
      global: this.#deps.global,
      keep: (owner, keeper) => this.#keepers.set(owner, keeper),
      keeperOf: (owner) => this.#keepers.get(owner)!,
      drop: (owner, reason) => steps.drop(owner, reason),
      awaitRow: (waitMs) => this.#awaitRow(waitMs),
    }
  }

  /** Partitions a record of a repartition topic like the topics that it will be joined with. */
  #placed(topic: string, record: ProducerRecord): ProducerRecord {
    const partitioner = this.#deps.partitionerOf(topic)
    if (partitioner === undefined || record.key == null) return record
    return { ...record, partition: partitioner(record.key, this.#deps.partitionCount(topic)) }
  }

  /** Copies the rows that a table had before it got a changelog of its own. */
  #seedBackups(): void {
    for (const { store } of this.plan.part.stores) {
      const topic = store!.isCopy ? this.#deps.backupOf(store!) : undefined
      if (topic === undefined) continue
      for (const [key, kept] of this.#loaded.get(store!.name)!.scanned?.splice(0) ?? []) {
        const { timestampMs } = kept
        const record = { key: bytesOf(key), value: bytesOf(kept.value), timestampMs }
        this.#steps.results.released.push({
          topic,
          record: { ...record, partition: this.partition },
        })
      }
    }
  }

  /** Processes the next record. Returns false if there is none or it cannot be processed yet. */
  step(): boolean {
    if (this.plan.hasCalls && !this.#hasRoom()) return false
    if (this.#timed.length > 0 && this.#resume()) return true
    if (this.#order.sorted.length > 0 && this.#applyWatermarks()) return true
    const at = this.#next()
    if (at === -1) return false
    const input = this.inputs[at]!
    const steps = this.#steps
    if (steps.callOrder?.mustWait(input)) return false
    this.#deps.activity.enter(input.reader, this.partition, input.offset)
    steps.open(input)
    try {
      if (input.isOwn && this.#isControl(input)) input.shift()
      else if (this.#run(input, this.#entrances[at]!)) this.#shift(input)
      else return input.waitMs > 0 && this.#next() !== at && this.#next() !== -1
      return true
    } finally {
      steps.close()
      this.#deps.activity.leave()
    }
  }

  /** Emits more results of closed windows, if any are waiting. */
  #resume(): boolean {
    const keeper = this.#withBacklog()
    if (keeper === undefined) return false
    this.#hasTimePassed = true
    this.#steps.open(undefined)
    this.#steps.undo.begin()
    keeper.resume!()
    this.#passTime()
    this.#steps.close()
    return true
  }

  /** Applies the watermarks that a sort buffer has released, if there are any. */
  #applyWatermarks(): boolean {
    for (const input of this.#order.sorted) {
      const { due } = input.buffer!
      if (due.length === 0) continue
      for (const reports of due.splice(0)) this.#time.onReports(input, reports)
      this.#steps.open(undefined)
      this.#passTime()
      this.#steps.close()
      return true
    }
    return false
  }

  #withBacklog(): Keeper | undefined {
    for (const keeper of this.#timed) if (keeper.hasBacklog === true) return keeper
    return undefined
  }

  #hasRoom(): boolean {
    if (this.#flush !== undefined) return false
    const { unfinishedCount, unfinishedBytes } = this.#steps.results
    if (unfinishedCount < this.#aheadMax && unfinishedBytes < UNFINISHED_BYTES_MAX) return true
    this.#steps.flush()
    return false
  }

  /** Handles a record of a repartition topic that is not meant for the operators. */
  #isControl(input: Input): boolean {
    if (input.hasKey) return this.#isRerouted(input)
    if (!input.isWatermark) {
      this.#steps.drop(input.nodes[0]!, 'null_key')
      return true
    }
    this.#time.onReports(input, reportsOf(input.record().value!))
    this.#passTime()
    return true
  }

  /** Passes on a record that was repartitioned before the right partitioner was known. */
  #isRerouted(input: Input): boolean {
    const partitioner = this.#deps.partitionerOf(input.topic)
    const partition = partitioner?.(input.keyBytes!, this.#deps.partitionCount(input.topic))
    if (partition === undefined || partition === this.partition) return false
    this.#steps.send(input.topic, { ...input.record(), partition })
    return true
  }

  /** Passes the current record to its source nodes. Returns false if it remains unprocessed. */
  #run(input: Input, entrances: readonly (readonly [Node, () => void])[]): boolean {
    let isValid = true
    for (const [node, process] of entrances) {
      const failure = this.#steps.attempt(process)
      if (failure === undefined) continue
      if (failure.cause === ROW_MISSING) return false
      isValid = false
      const failed = failedRecord(node.source!.handler ?? this.#deps.app, input.record())
      const error = this.#steps.giveUp(node, failed, failure.cause)
      if (error === undefined) continue
      this.stop(error, node === entrances[0]![0])
      return false
    }
    if (!isValid || this.#time.clocks.length === 0 || !input.hasTime) return true
    input.reachedMs = input.reachingMs
    if (this.#time.onRecord(input, input.timestampMs)) this.#passTime()
    return true
  }

  #shift(input: Input): void {
    this.#inputBytes += input.sizeBytes
    input.shift()
    // The record may have brought the row for which another input is waiting.
    if (this.inputs.length > 1) for (const other of this.inputs) other.waitMs = 0
  }

  #awaitRow(waitMs: number): void {
    const { input } = this.#steps
    if (input === undefined) return
    const { clock } = this.#deps
    const heldMs = clock.monotonicMs() - input.receivedMs
    if (Math.max(heldMs, clock.nowMs() - input.writtenMs) >= waitMs) {
      // The time is up, but a backlog of the table may still have the row.
      const isBehind = (other: Input) => other !== input && !other.isCaughtUp
      if (!this.inputs.some(isBehind)) return
    }
    const untilMs = input.orderMs + waitMs
    const others = this.inputs.filter((other) => other !== input && !other.isCaughtUp)
    const isPast = (other: Input) => other.hasRecord && other.orderMs + other.waitMs >= untilMs
    if (others.length > 0 && others.every(isPast)) return
    input.waitMs = waitMs
    throw ROW_MISSING
  }

  /** Accounts for inputs without records, and makes the next commit report the time downstream. */
  tick(): void {
    this.#order.updateWriters()
    if (this.#time.clocks.length === 0 || this.#flush !== undefined) return
    const { clock } = this.#deps
    this.#time.onTick(clock.monotonicMs(), clock.nowMs())
    this.#hasTimePassed ||= this.#time.clocks.some(({ plan }) => plan.node.sink !== undefined)
    this.#steps.open(undefined)
    this.#passTime()
    this.#steps.close()
  }

  #passTime(): void {
    for (const clock of this.#time.clocks) {
      if (!clock.plan.isDeferred) this.#pass(clock)
      else this.#hasTimePassed ||= clock.watermark.timeMs > clock.passedMs
    }
  }

  #pass(clock: OperatorClock): void {
    const { timeMs } = clock.watermark
    // Results that are still waiting to be emitted would be late downstream.
    if (timeMs <= clock.passedMs || this.#withBacklog() !== undefined) return
    clock.passedMs = timeMs
    this.#hasTimePassed = true
    this.#steps.undo.begin()
    this.#keepers.get(clock.plan.node)?.pass?.(timeMs)
  }

  /**
   * Takes the output and changes since the last call. Returns undefined if there are none, or if
   * calls must finish first. Unless `mayDrain`, it does not begin to wait for calls.
   */
  take(mayDrain: boolean): Taken | undefined {
    const { results } = this.#steps
    const { mustDrain } = this.plan
    if (mayDrain || this.#flush !== undefined) this.#steps.flush()
    if (this.#flush === undefined) {
      if (mustDrain && this.hasUnfinished && !mayDrain) return undefined
      if (!this.#hasNews() && !(mustDrain && this.hasUnfinished)) return undefined
      this.#flush = { at: 0, stores: [] }
    }
    // Flush upstream stores first, so that the updates they forward are part of this commit.
    const flush = this.#flush
    const { nodes } = this.plan.part
    for (; flush.at < 2 * nodes.length; flush.at++) {
      if (this.state === 'broken' || (mustDrain && this.hasUnfinished)) return undefined
      const node = nodes[flush.at >> 1]!
      if (flush.at % 2 === 0) this.#passDeferred(node)
      else if (node.store !== undefined && !isHandlers(node)) this.#takeStore(node, flush.stores)
    }
    if (mustDrain && this.hasUnfinished) return undefined
    for (const node of this.plan.part.stores) {
      if (isHandlers(node)) this.#takeStore(node, flush.stores)
    }
    if (this.state === 'broken') return undefined
    this.#flush = undefined
    this.#hasTimePassed = false
    this.#inputBytes = 0
    const outputs = results.take()
    this.#order.stamp(outputs, this.#deps.clock.monotonicMs())
    for (const input of this.inputs) {
      const position = this.#positionOf(input)
      const { reachedMs } = input
      input.committed = this.#order.hasSinks ? { ...position, reachedMs } : position
      input.doneCount = input.nextOffset - position.offset
    }
    return { outputs, stores: flush.stores, reports: this.#reports() }
  }

  /** Returns the position before an input's oldest record whose results are not complete. */
  #positionOf(input: Input): Position {
    return this.#steps.results.oldestOf(input)?.from ?? input.position()
  }

  #reports(): Taken['reports'] {
    const nowMs = this.#deps.clock.monotonicMs()
    return this.#time.reports(this.partition).map(({ node, report }) => {
      const { topic } = node.sink!
      const sink = this.#order.sinkOf(node)
      if (sink === undefined) return { topic, report }
      const isCaughtUp = sink.isCaughtUp(nowMs) && this.#withBacklog() === undefined
      return { topic, report: [report[0], report[1], report[2], sink.orderMs, isCaughtUp] }
    })
  }

  /** Returns the reports of a task that writes to a sorted topic and has nothing to commit. */
  idleReports(): Taken['reports'] {
    if (!this.#order.hasSinks || this.state !== 'running') return []
    return this.isFlushing || this.hasUnfinished || this.#hasNews() ? [] : this.#reports()
  }

  #hasNews(): boolean {
    const { results } = this.#steps
    if (this.#hasTimePassed || this.uncommittedBytes > 0 || results.hasFinished) return true
    return this.inputs.some((input) => !isSamePosition(this.#positionOf(input), input.committed))
  }

  #passDeferred(node: Node): void {
    const clock = this.#time.clockOf(node)
    if (clock?.plan.isDeferred !== true) return
    this.#steps.open(undefined)
    this.#pass(clock)
    this.#steps.close()
    this.#steps.flush()
  }

  #takeStore(node: Node, stores: TakenStore[]): void {
    const store = node.store!
    const steps = this.#steps
    steps.open(undefined)
    try {
      steps.undo.begin()
      const changes = this.#keepers.get(node)!.take()
      this.#log(store, changes)
      const input = this.inputs.find((one) => store.isCopy && one.topic === store.changelog)
      stores.push({ store, changes, copiedTo: input?.nextOffset })
    } catch (cause) {
      const text = `${this.#deps.app} cannot write the state of ${store.name}: ${messageOf(cause)}`
      if (this.#deps.onUnwritable(store)) this.state = 'broken'
      else this.stop(new Error(text, { cause }), false)
    }
    steps.close()
    steps.flush()
  }

  onCommitted(): void {
    for (const keeper of this.#keepers.values()) keeper.onCommitted()
  }

  #log(store: Store, changes: readonly Change[]): void {
    const topic = store.isCopy ? this.#deps.backupOf(store) : store.changelog
    if (topic === undefined || changes.length === 0) return
    let headers = formHeaders(store)
    const last = changes.at(-1)!
    const hasInterim = this.#deps.mayCommitInPart === true && last.interim !== undefined
    const all = hasInterim ? [{ ...last, kept: last.interim! }, ...changes] : changes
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
  }

  /**
   * Returns the index of the input with the earliest record, or -1 if another input may still yield
   * an earlier one. The input that was declared first wins a tie.
   */
  #next(): number {
    const { inputs } = this
    if (inputs.length === 1) return inputs[0]!.hasRecord ? 0 : -1
    let next = -1
    let nextMs = Number.POSITIVE_INFINITY
    for (let at = 0; at < inputs.length; at++) {
      const input = inputs[at]!
      if (!input.hasRecord) continue
      // It is going to fail, so it must not keep the records behind it waiting for its time.
      if (this.#isAhead(input.timestampMs, input.maxAheadMs)) return at
      if (input.orderMs + input.waitMs >= nextMs) continue
      next = at
      nextMs = input.orderMs + input.waitMs
    }
    for (let at = 0; at < inputs.length && next !== -1; at++) {
      const input = inputs[at]!
      if (input.hasRecord) continue
      if (this.#needsOrder && input.isHeldUpAt(inputs[next]!.receivedMs)) return -1
      if (input.mayPrecede(inputs[next]!, at < next ? nextMs + 1 : nextMs, this.#deps.clock))
        return -1
    }
    return next
  }

  #process(input: Input, node: Node, forward: Forward): void {
    const { timestampMs } = input
    const { topic, maxAheadMs, handler } = node.source!
    if (this.inputs.length > 1 && !input.rules.isKnown) this.#checkRules(input)
    input.checkTime()
    if (handler !== undefined) {
      if (maxAheadMs !== Infinity) this.#checkTimestamp(timestampMs, maxAheadMs)
      forward(null, input.record(), timestampMs)
    } else if (node.store !== undefined && !input.hasKey) {
      this.#steps.drop(node, 'null_key')
    } else {
      const key = topic.key === undefined ? null : input.key(topic.key)
      const value = input.value(topic.value)
      this.#checkTimestamp(timestampMs, maxAheadMs)
      forward(key, value, timestampMs)
    }
  }

  #isAhead(timestampMs: number, maxAheadMs: number): boolean {
    if (timestampMs - maxAheadMs <= this.#nowMs) return false
    this.#nowMs = this.#deps.clock.nowMs()
    return timestampMs - maxAheadMs > this.#nowMs
  }

  #checkTimestamp(timestampMs: number, maxAheadMs: number): void {
    if (timestampMs < 0) throw new BadTime('the record has no timestamp')
    if (!this.#isAhead(timestampMs, maxAheadMs)) return
    const aheadMs = timestampMs - this.#nowMs
    const ahead =
      aheadMs >= HOUR_MS ? `${Math.floor(aheadMs / HOUR_MS)} h` : `${Math.ceil(aheadMs / 1000)} s`
    throw new BadTime(`the timestamp is ${ahead} ahead of this machine's clock`)
  }

  /** Throws UserError if the input topics were written with different partitioners. */
  #checkRules(input: Input): void {
    const key = input.keyBytes
    if (input.isOwn || key === null) return
    input.rules.sample(key, this.partition, this.#deps.partitionCount(input.topic))
    const other = this.inputs.find((one) => !one.rules.agreesWith(input.rules))
    if (other === undefined) return
    const [one, two] = [other, input].map(({ topic, rules }) => {
      return `${topic} (${rules.name ?? 'custom'})`
    })
    throw new UserError(
      `topics ${one} and ${two} use different partitioners, so they are not co-partitioned; ` +
        'repartition one with keyBy, or set partitioner=murmur2_random in its producer',
    )
  }
}

/** Whether a store belongs to a handler. It emits nothing, and changes until its calls end. */
function isHandlers({ kind }: Node): boolean {
  return kind === 'each' || kind === 'timers'
}

function joined(takers: readonly Forward[]): Forward | undefined {
  if (takers.length < 2) return takers[0]
  return (key, value, timestampMs) => {
    for (const take of takers) take(key, value, timestampMs)
  }
}
