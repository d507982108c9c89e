/**
 * A common interface to the two kinds of record processing: `each` handlers and operators. Each
 * input topic is read by only one kind.
 */

import type { Clock } from '../base/clock.ts'
import type { ConsumedRecord, FetchedBatches } from '../kafka/client/fetched-batches.ts'
import { type Batch, Engine, type Place, type SlowFunction } from './engine.ts'
import type { DropReason, LoadedStore, Node } from './flow/graph.ts'
import { Queries } from './flow/queries.ts'
import { Tasks } from './flow/task-manager.ts'
import type { Log } from './log.ts'
import type { CommittedStore } from './state/committed-store.ts'
import { MemoryStore } from './state/memory-store.ts'
import { allReadersOf, type Definition } from './step.ts'
import { Activity } from './watchdog/activity.ts'

export interface WorkDeps {
  readonly clock: Clock
  /** Emit every update of a row, instead of only the last one before each commit. */
  readonly isEager: boolean
  /** Logs a message for the user. */
  readonly log: Log
  /** Called when results may be ready to commit. */
  readonly onFinished: () => void
  /** Called when a record can be neither processed nor dead-lettered. The application must stop. */
  readonly onFailure: (error: Error) => void
  readonly partitionCount: (topic: string) => number
  /** Called when an operator drops a record. */
  readonly onDrop: (node: Node, reason: DropReason) => void
}

/** The state of an input partition that is common to handlers and operators. */
export interface OpenPartition {
  readonly topic: string
  readonly index: number
  /** The number of fetched records whose results have not yet been taken for a commit. */
  readonly size: number
  readonly readTo: number
  /** The partition's end offset as of the last fetch. */
  readonly endOffset: number
  readonly committedTo: number
  passTo(offset: number, endOffset: number): void
}

/** The state stores of handlers and operators, by name. Names are unique across both kinds. */
export type Stores = ReadonlyMap<string, CommittedStore | LoadedStore>

export class Work {
  readonly queries: Queries
  readonly activity: Activity
  readonly #engine: Engine
  readonly #tasks: Tasks
  /** The topics that operators read. */
  readonly #flowing: ReadonlySet<string>

  constructor(app: Definition, deps: WorkDeps) {
    const activity = new Activity(allReadersOf(app))
    this.activity = activity
    this.#engine = new Engine(app, { ...deps, activity })
    const sources = app.parts.flatMap((part) => part.sources)
    this.#flowing = new Set(sources.map(({ source }) => source!.topic.name))
    this.queries = new Queries({
      committed: (store) => this.#tasks.committed(store),
      partitionCount: (store) => deps.partitionCount(store.changelog),
    })
    this.#tasks = new Tasks(app.name, app.parts, {
      ...deps,
      activity,
      onChange: (store, changes) => this.queries.onChange(store, changes),
    })
  }

  get slow(): readonly SlowFunction[] {
    return this.#engine.slow
  }

  /** Whether a handler call is running or waiting for a retry. */
  get hasCalls(): boolean {
    return this.#engine.hasCalls
  }

  get partitions(): readonly OpenPartition[] {
    return [...this.#engine.partitions, ...this.#tasks.partitions]
  }

  partition(place: Place): OpenPartition | undefined {
    return this.isFlowing(place) ? this.#tasks.partition(place) : this.#engine.partition(place)
  }

  open(place: Place & { readonly offset: number }, stores: Stores): void {
    if (this.isFlowing(place)) this.#tasks.open(place, stores as ReadonlyMap<string, LoadedStore>)
    else this.#engine.open(place, stores as ReadonlyMap<string, CommittedStore>)
  }

  /** Drops a partition, along with the other partitions of its task. */
  drop(place: Place): void {
    if (this.isFlowing(place)) this.#tasks.drop(place)
    else this.#engine.drop(this.#engine.partition(place)!)
  }

  /** Handles log truncation: the records from `offset` on differ from those fetched earlier. */
  rewind(place: Place, offset: number): void {
    if (this.isFlowing(place)) this.#tasks.rewind(place, offset)
    else this.#engine.rewind(this.#engine.partition(place)!, offset)
  }

  /** Queues a record for the handlers that read its topic. */
  addRecord(record: ConsumedRecord): void {
    this.#engine.add(record)
  }

  /** Queues batches for operators, which decode them lazily. Returns the number of records. */
  addBatches(batches: FetchedBatches): number {
    return this.#tasks.add(batches)
  }

  /** Takes the finished results of all partitions, or returns undefined if there are none. */
  take(): Batch | undefined {
    const each = this.#engine.take()
    const flow = this.#tasks.take()
    if (each === undefined || flow === undefined) return each ?? flow
    return {
      outputs: [...each.outputs, ...flow.outputs],
      positions: [...each.positions, ...flow.positions],
      hasMore: each.hasMore,
      committed: (endOf) => {
        each.committed(endOf)
        flow.committed(endOf)
      },
    }
  }

  /** Stops starting new work. Running handler calls continue. */
  pause(): void {
    this.#engine.pause()
    this.#tasks.pause()
  }

  resume(): void {
    this.#engine.resume()
    this.#tasks.resume()
  }

  /** Synchronously runs the operators on every record that can be processed. */
  finishOperators(): void {
    this.#tasks.finishAll()
  }

  /**
   * Resolves when nothing is running. Remaining records wait for a retry or for earlier records.
   */
  async idle(): Promise<void> {
    await Promise.all([this.#engine.idle(), this.#tasks.idle()])
  }

  /**
   * Stops starting work on partitions that are about to be dropped. Resolves when their running
   * calls have finished.
   */
  async finish(places: readonly Place[]): Promise<void> {
    const open = places.filter((place) => this.partition(place) !== undefined)
    for (const place of open) if (this.isFlowing(place)) this.#tasks.finish(place)
    const partitions = open.flatMap((place) => this.#engine.partition(place) ?? [])
    await this.#engine.finish(partitions)
  }

  /** Returns the encoded contents of a handler's in-memory store, including uncommitted changes. */
  stateOf(step: string): Map<string, string> {
    const state = new Map<string, string>()
    for (const { stores } of this.#engine.partitions) {
      const store = stores.get(step)
      if (!(store?.committed instanceof MemoryStore)) continue
      for (const [key, kept] of [...store.committed.rows, ...store.changes]) {
        if (kept === null) state.delete(key)
        else state.set(key, kept.value)
      }
    }
    return state
  }

  /** Stops processing and discards the results of work in progress. */
  close(): void {
    this.#engine.close()
    this.#tasks.close()
    this.queries.close()
  }

  /** Whether a topic is read by operators rather than by handlers. */
  isFlowing({ topic }: { readonly topic: string }): boolean {
    return this.#flowing.has(topic)
  }
}
