/**
 * All that an application does with records: the functions of `each`, and operators. Each topic is
 * read by one of the two.
 */
import type { Clock } from '../base/clock.ts'
import type { ConsumedRecord, FetchedBatches } from '../kafka/client/fetched-batches.ts'
import { type Batch, Engine, type Place, type SlowFunction } from './engine.ts'
import type { DropReason, LoadedStore } from './flow/context.ts'
import type { Node } from './flow/graph.ts'
import { Queries } from './flow/queries.ts'
import { Tasks } from './flow/tasks.ts'
import type { CommittedStore } from './state/committed-store.ts'
import { MemoryStore } from './state/memory-store.ts'
import { allReadersOf, type Definition } from './step.ts'
import { Activity } from './watchdog/activity.ts'

export interface WorkParts {
  readonly clock: Clock
  /** Each change of a row is a result, and not only the last one before a commit. */
  readonly isEager: boolean
  /** One sentence for whoever runs the application. */
  readonly say: (line: string) => void
  /** Results may be ready to leave. */
  readonly onFinished: () => void
  /** A record can be neither processed nor set aside: the application has to end. */
  readonly onFailure: (error: Error) => void
  readonly partitionCount: (topic: string) => number
  /** An operator leaves a record out. */
  readonly onDrop: (node: Node, reason: DropReason) => void
}

/** What both kinds have of a partition that they read. */
export interface OpenPartition {
  readonly topic: string
  readonly index: number
  /** Records that were read, and whose results have not left. */
  readonly size: number
  readonly readTo: number
  /** What there was to read when the partition was last asked. */
  readonly endOffset: number
  readonly committedTo: number
  passTo(offset: number, endOffset: number): void
}

/** By name: what functions keep, and what operators keep. No two have one name. */
export type Stores = ReadonlyMap<string, CommittedStore | LoadedStore>

export class Work {
  readonly queries: Queries
  readonly activity: Activity
  readonly #engine: Engine
  readonly #tasks: Tasks
  /** Topics of operators. */
  readonly #flowing: ReadonlySet<string>

  constructor(app: Definition, parts: WorkParts) {
    const activity = new Activity(allReadersOf(app))
    this.activity = activity
    this.#engine = new Engine(app, { ...parts, activity })
    const sources = app.parts.flatMap((part) => part.sources)
    this.#flowing = new Set(sources.map(({ source }) => source!.topic.name))
    this.queries = new Queries({
      committed: (store) => this.#tasks.committed(store),
      partitionCount: (store) => parts.partitionCount(store.changelog),
    })
    this.#tasks = new Tasks(app.name, app.parts, {
      ...parts,
      activity,
      onChange: (store, changes) => this.queries.onChange(store, changes),
    })
  }

  get slow(): readonly SlowFunction[] {
    return this.#engine.slow
  }

  /** A function runs, or waits for its next try. */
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

  /** Forgets a partition, and those that are processed together with it. */
  drop(place: Place): void {
    if (this.isFlowing(place)) this.#tasks.drop(place)
    else this.#engine.drop(this.#engine.partition(place)!)
  }

  /** The log has other records from `offset` on than were read before. */
  rewind(place: Place, offset: number): void {
    if (this.isFlowing(place)) this.#tasks.rewind(place, offset)
    else this.#engine.rewind(this.#engine.partition(place)!, offset)
  }

  /** For a function, or several. */
  addRecord(record: ConsumedRecord): void {
    this.#engine.add(record)
  }

  /** For operators, which read one record after the other. Gives how many there are. */
  addBatches(batches: FetchedBatches): number {
    return this.#tasks.add(batches)
  }

  /** Of all partitions. Undefined when there is nothing new. */
  take(): Batch | undefined {
    const each = this.#engine.take()
    const flow = this.#tasks.take()
    if (each === undefined || flow === undefined) return each ?? flow
    return {
      outputs: [...each.outputs, ...flow.outputs],
      positions: [...each.positions, ...flow.positions],
      isCut: each.isCut,
      committed: (endOf) => {
        each.committed(endOf)
        flow.committed(endOf)
      },
    }
  }

  /** Functions that run go on; no other begins. */
  pause(): void {
    this.#engine.pause()
    this.#tasks.pause()
  }

  resume(): void {
    this.#engine.resume()
    this.#tasks.resume()
  }

  /** Operators process all that they can, at once. */
  finishOperators(): void {
    this.#tasks.finishAll()
  }

  /** Resolves when nothing runs: what is left waits for its next try, or for earlier records. */
  async idle(): Promise<void> {
    await Promise.all([this.#engine.idle(), this.#tasks.idle()])
  }

  /**
   * Begins nothing more of these partitions, which will be dropped. Resolves when nothing runs for
   * them.
   */
  async finish(places: readonly Place[]): Promise<void> {
    const open = places.filter((place) => this.partition(place) !== undefined)
    for (const place of open) if (this.isFlowing(place)) this.#tasks.finish(place)
    const partitions = open.flatMap((place) => this.#engine.partition(place) ?? [])
    await this.#engine.finish(partitions)
  }

  /** What a function keeps in memory, by key: encoded, as of now. */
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

  /** Nothing that is under way counts any more. */
  close(): void {
    this.#engine.close()
    this.#tasks.close()
    this.queries.close()
  }

  /** Whether a topic is read by operators. */
  isFlowing({ topic }: { readonly topic: string }): boolean {
    return this.#flowing.has(topic)
  }
}
