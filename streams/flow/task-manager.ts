/**
 * Runs the tasks for the partitions assigned to this instance. This module does not contact
 * brokers, so both the runtime (`run.ts`) and the test driver use it.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { FetchedBatches } from '../../kafka/client/fetched-batches.ts'
import type { Batch, Place } from '../engine.ts'
import type { Log } from '../log.ts'
import type { Output } from '../partition.ts'
import { PartitionMap } from '../partition-map.ts'
import { deadLetter, logDeadLetter, RecordError, whatToDo } from '../record-error.ts'
import type { CommittedStore, Kept } from '../state/committed-store.ts'
import type { Activity } from '../watchdog/activity.ts'
import type { Change } from './cells.ts'
import type { DropReason, LoadedStore, Node, Part } from './graph.ts'
import { Input } from './input.ts'
import type { Store } from './store.ts'
import { type Failure, type Taken, Task } from './task.ts'

export interface TasksDeps {
  readonly clock: Clock
  readonly activity: Activity
  /** Emit every update of a row, instead of only the last one before each commit. */
  readonly isEager: boolean
  /** Logs a message for the user. */
  readonly log: Log
  /** Called when results may be ready to commit. */
  readonly onFinished: () => void
  /** Called when a record can be neither processed nor dead-lettered. The application must stop. */
  readonly onFailure: (error: Error) => void
  readonly onDrop: (node: Node, reason: DropReason) => void
  readonly partitionCount: (topic: string) => number
  /** Reports the changes of the last commit to `watch()` queries. */
  readonly onChange: (store: Store, changes: readonly Change[]) => void
}

/** The interval between checks for idle partitions. */
const POLL_EVERY_MS = 1000
/** The processing time allowed in one turn of the event loop. */
const TURN_MS = 10
const RECORDS_BETWEEN_CLOCK_READS = 32

/** A sub-topology's input partitions with the same number. They form a task once all are open. */
interface Slot {
  readonly part: Part
  readonly inputs: Input[]
  readonly loaded: Map<string, LoadedStore>
  task: Task | undefined
  /** When 'stopped', results so far are still committed. When 'broken', nothing more is. */
  state: 'running' | 'stopped' | 'broken'
}

const hasMoved = ({ nextOffset, committedTo }: Input): boolean => nextOffset !== committedTo

export class Tasks {
  readonly #app: string
  readonly #graph: readonly Part[]
  readonly #deps: TasksDeps
  readonly #slots = new Map<string, Slot>()
  readonly #inputs = new PartitionMap<Input>()
  #watch: Timer | undefined
  /** The number of records processed. */
  #stepCount = 0
  #isPaused = false
  #isScheduled = false
  #isClosed = false
  #idle: (() => void)[] = []

  constructor(app: string, graph: readonly Part[], deps: TasksDeps) {
    this.#app = app
    this.#graph = graph
    this.#deps = deps
    const sources = graph.flatMap((part) => part.sources)
    if (sources.some(({ source }) => source!.idleMs !== undefined)) this.#advanceIdleTasks()
  }

  get partitions(): readonly Input[] {
    return [...this.#slots.values()].flatMap(({ inputs }) => inputs)
  }

  partition({ topic, partition }: Place): Input | undefined {
    return this.#inputs.get(topic, partition)
  }

  open(place: Place & { readonly offset: number }, loaded: ReadonlyMap<string, LoadedStore>): void {
    const { slot, node } = this.#slotOf(place)
    const reader = this.#deps.activity.numberOf({ name: this.#app, topic: place.topic })
    const input = new Input(node, place, reader)
    this.#inputs.set(place.topic, place.partition, input)
    slot.inputs.push(input)
    for (const [name, store] of loaded) slot.loaded.set(name, store)
    if (slot.inputs.length < slot.part.sources.length) return
    // Sort by declaration order, which breaks ties between records with equal timestamps.
    slot.inputs.sort(
      (a, b) => slot.part.sources.indexOf(a.node) - slot.part.sources.indexOf(b.node),
    )
    slot.task = new Task(slot.part, slot.inputs, slot.loaded, {
      activity: this.#deps.activity,
      isEager: this.#deps.isEager,
      nowMs: () => this.#deps.clock.nowMs(),
      monotonicMs: () => this.#deps.clock.monotonicMs(),
      onDrop: this.#deps.onDrop,
      partitionCount: this.#deps.partitionCount,
    })
  }

  /** Drops the whole task that a partition belongs to, since its inputs are processed together. */
  drop(place: Place): void {
    const { slot, key } = this.#slotOf(place)
    for (const input of slot.inputs) this.#inputs.set(input.topic, input.index, undefined)
    this.#slots.delete(key)
    for (const { committed } of slot.loaded.values()) void committed.close()
  }

  /** Returns the partitions of a store that this instance hosts. */
  committed({ name }: Store): { partition: number; rows: CommittedStore }[] {
    return [...this.#slots.values()].flatMap(({ task, loaded }) => {
      const store = loaded.get(name)
      if (store === undefined || task === undefined) return []
      return [{ partition: task.partition, rows: store.committed }]
    })
  }

  /** Handles log truncation: the records from `offset` on differ from those fetched earlier. */
  rewind(place: Place, offset: number): void {
    this.partition(place)!.rewind(offset)
  }

  /** Queues fetched batches and returns their number of records. Throws CorruptionError. */
  add(batches: FetchedBatches): number {
    const count = this.partition(batches)?.add(batches) ?? 0
    this.#schedule()
    return count
  }

  /** Takes the results of all tasks, or returns undefined if there are none. */
  take(): Batch | undefined {
    const outputs: Output[] = []
    const positions: (Place & { offset: number })[] = []
    const taken: { readonly slot: Slot; readonly stores: readonly Taken[] }[] = []
    for (const slot of this.#slots.values()) {
      const { task, inputs, state } = slot
      if (task === undefined || state === 'broken') continue
      if (!inputs.some(hasMoved) && !task.hasOutputs) continue
      const moved = inputs.filter(hasMoved)
      try {
        const made = task.take()
        for (const output of made.outputs) outputs.push(output)
        taken.push({ slot, stores: made.stores })
      } catch (cause) {
        this.#break(slot, cause)
        continue
      }
      // Commit offsets even if no input moved, so that the output is fenced if we lose the task.
      for (const { topic, index, committedTo } of moved.length === 0 ? inputs : moved) {
        positions.push({ topic, partition: index, offset: committedTo })
      }
    }
    if (positions.length === 0) return undefined
    return {
      outputs,
      positions,
      hasMore: false,
      committed: (endOf) => this.#onCommitted(taken, endOf),
    }
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#schedule()
  }

  /** Stops processing a partition that is about to be dropped. */
  finish(place: Place): void {
    const { slot } = this.#slotOf(place)
    if (slot.state === 'running') slot.state = 'stopped'
  }

  /** Synchronously processes every available record, without yielding to the event loop. */
  finishAll(): void {
    while (!this.#isClosed && !this.#turn());
  }

  /** Resolves when every record that can be processed has been processed. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#idle.push(resolve)
      this.#schedule()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#watch?.cancel()
    for (const { topic, index } of this.partitions) {
      const place = { topic, partition: index }
      if (this.partition(place) !== undefined) this.drop(place)
    }
    this.#notifyIdle()
  }

  /** Periodically advances the stream time of idle tasks. */
  #advanceIdleTasks(): void {
    this.#watch = this.#deps.clock.after(POLL_EVERY_MS, () => this.#advanceIdleTasks())
    const { clock, onFinished } = this.#deps
    for (const slot of this.#slots.values()) {
      if (slot.task === undefined || slot.state !== 'running' || this.#isPaused) continue
      try {
        slot.task.passTime(clock.monotonicMs(), clock.nowMs())
        if (slot.task.hasOutputs) onFinished()
      } catch (cause) {
        this.#break(slot, cause)
      }
    }
  }

  #slotOf({ topic, partition }: Place): { slot: Slot; node: Node; key: string } {
    const at = this.#graph.findIndex(({ sources }) => {
      return sources.some(({ source }) => source!.topic.name === topic)
    })
    const part = this.#graph[at]!
    const key = `${at}/${partition}`
    let slot = this.#slots.get(key)
    if (slot === undefined) {
      slot = { part, inputs: [], loaded: new Map(), task: undefined, state: 'running' }
      this.#slots.set(key, slot)
    }
    const node = part.sources.find(({ source }) => source!.topic.name === topic)!
    return { slot, node, key }
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#deps.clock.soon(() => {
      this.#isScheduled = false
      if (this.#isClosed || this.#turn()) this.#notifyIdle()
      else this.#schedule()
    })
  }

  /** Processes records for one time slice. Returns false if work remains. */
  #turn(): boolean {
    if (this.#isPaused) return true
    const untilMs = this.#deps.clock.monotonicMs() + TURN_MS
    const before = this.#stepCount
    let isDone = true
    for (const slot of this.#slots.values()) {
      try {
        isDone = this.#work(slot, untilMs)
      } catch (cause) {
        // The fetched batch is malformed although its checksum is valid.
        this.#break(slot, cause)
      }
      if (!isDone) break
    }
    if (this.#stepCount > before) this.#deps.onFinished()
    return isDone
  }

  /** Runs one task. Returns false if the time slice ran out. */
  #work(slot: Slot, untilMs: number): boolean {
    while (slot.task !== undefined && slot.state === 'running') {
      const done = slot.task.step()
      if (done === false) break
      if (done !== true) this.#giveUp(slot, done)
      this.#stepCount++
      if (this.#stepCount % RECORDS_BETWEEN_CLOCK_READS > 0) continue
      if (this.#deps.clock.monotonicMs() > untilMs) return false
    }
    return true
  }

  #giveUp(slot: Slot, { input, record, cause }: Failure): void {
    const { topic: from, dead } = input.source
    const error = new RecordError({ name: this.#app, from }, record, 1, cause)
    if (cause instanceof UserError) {
      slot.state = 'stopped'
      this.#deps.onFailure(new UserError(`${this.#app}: ${cause.message}`, 1, { cause }))
      return
    }
    if (dead === undefined) {
      slot.state = 'stopped'
      const text = `${error.message}. ${whatToDo(error)}`
      this.#deps.onFailure(new Error(text, { cause }))
      return
    }
    logDeadLetter(this.#deps.log, dead, record, error)
    const { topic, record: letter } = deadLetter(dead, record, error)
    slot.task!.send(topic, letter)
    input.shift()
  }

  #break(slot: Slot, cause: unknown): void {
    slot.state = 'broken'
    const reason = cause instanceof Error ? cause.message : String(cause)
    this.#deps.onFailure(
      new Error(`${this.#app} failed while preparing a commit: ${reason}`, { cause }),
    )
  }

  #onCommitted(
    taken: readonly { readonly slot: Slot; readonly stores: readonly Taken[] }[],
    endOf: (place: Place) => number | undefined,
  ): void {
    for (const { slot, stores } of taken) {
      const { partition } = slot.task!
      for (const { store, changes, copiedTo } of stores) {
        const end = copiedTo ?? endOf({ topic: store.changelog, partition })
        if (end === undefined) continue
        const rows = new Map<string, Kept | null>()
        for (const { storeKey, kept } of changes) rows.set(storeKey, kept)
        slot.loaded.get(store.name)!.committed.write(rows, end)
        if (changes.length > 0) this.#deps.onChange(store, changes)
      }
      slot.task!.onCommitted()
    }
  }

  #notifyIdle(): void {
    const told = this.#idle
    this.#idle = []
    for (const resolve of told) resolve()
  }
}
