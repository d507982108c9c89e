/**
 * The semantics of `odradek/streams`, as an interpreter that sorts all input and runs a program in
 * one thread. The library must give the same results, however its tasks are scheduled.
 *
 * 1. A record's place is the highest timestamp so far in its partition, or for its key in a table
 *    with `time`. Among equal places, topics that feed a table which is read come first, then lower
 *    topic names, partitions and offsets. An outlier does not count toward the place: it is more
 *    than 10 s ahead of the wall clock, or it is that far ahead of its partition and the records
 *    after it return to the earlier time. If outliers of the first kind begin a partition of a
 *    stream with lookups, they have the place of the record after them.
 * 2. The clock passes each millisecond before the records of that millisecond. Upstream operators
 *    see it first, and then those with lower names.
 * 3. An operator's event time is the clock, less what the windows and joins upstream of it may
 *    still hold back.
 * 4. A step is atomic. What it passes to `keyBy`, to a call or to a topic of its own application
 *    follows it as further steps, in order, before anything else.
 */
import type { Builder } from '../../../libraries/streams/app.ts'
import type { InputPlan } from '../../../libraries/streams/tasks/plan.ts'
import type { Flow, Timed, Vertex } from './reference-graph.ts'
import { Stream, Table } from './reference-operators.ts'

export interface InputRecord {
  readonly topic: string
  readonly partition: number
  readonly key: string
  readonly value: unknown
  readonly timestampMs: number
}

export interface Result {
  readonly topic: string
  readonly key: unknown
  readonly value: unknown
  readonly timestampMs: number
}

export interface Placed extends InputRecord {
  readonly placeMs: number
}

interface Deferred {
  readonly rank: number
  readonly run: () => void
}

interface Source {
  readonly stream: Stream
}

const JUMP_MS = 10_000

/**
 * Returns the place of the first of a partition's remaining times. It is an outlier if at some
 * point two witnesses, and at least half, have returned from its jump, before 32 have confirmed it.
 * A partition without a clock needs two more than half, as the witnesses may be the outliers.
 */
function placeOf(clockMs: number, [timeMs = 0, ...laterMs]: readonly number[]): number {
  if (timeMs <= clockMs + JUMP_MS) return Math.max(clockMs, timeMs)
  for (let count = 1; count <= Math.min(256, laterMs.length); count++) {
    const witnesses = laterMs.slice(0, count).filter((ms) => ms >= clockMs - JUMP_MS)
    const returning = witnesses.filter((ms) => ms < timeMs - JUMP_MS)
    const confirmingCount = witnesses.length - returning.length
    if (confirmingCount === 32) break
    if (returning.length < Math.max(2, confirmingCount + (clockMs === 0 ? 2 : 0))) continue
    // Witnesses that have made most of the jump show a real gap, as far as they have come.
    const lowestMs = Math.min(...returning)
    const isGap = lowestMs - clockMs > timeMs - lowestMs
    return isGap ? placeOf(clockMs, laterMs.slice(laterMs.indexOf(lowestMs))) : clockMs
  }
  return timeMs
}

export class Interpreter implements Flow {
  readonly results: Result[] = []
  readonly timed: Timed[] = []
  readonly readTables: Vertex[] = []
  failureCount = 0
  hasFailedJoin = false
  wallClockMs = Infinity
  /** Tells which topics have outliers, and which have records that look up rows. */
  plans: ReadonlyMap<string, InputPlan> = new Map()
  readonly #sources = new Map<string, Source>()
  /** The topics of the tables with `time`. */
  readonly #unordered = new Set<string>()
  #nowMs = -1
  #undo: (() => void)[] = []
  #deferred: Deferred[] = []

  constructor(build: (t: Builder) => unknown) {
    const builder = {
      stream: ({ name }: { name: string }): Stream => {
        const source = this.#sourceOf(name)
        return source.stream.filter((value) => value !== null)
      },
      table: (_: string, { name }: { name: string }, options: { time?: unknown } = {}) => {
        const { stream } = this.#sourceOf(name)
        const table = Table.of(stream)
        if (options.time !== undefined) this.#unordered.add(name)
        table.isFinal = options.time !== undefined
        return table
      },
      each: (name: string, topic: { name: string }, options: never, run: never) =>
        builder.stream(topic).each(name, options, run),
    }
    build(builder as unknown as Builder)
  }

  #sourceOf(topic: string): Source {
    return this.#sources.getOrInsertComputed(topic, () => ({ stream: new Stream(this, []) }))
  }

  /** Sorts records that are in the order of their offsets within each partition. */
  sort(input: readonly InputRecord[]): Placed[] {
    const reachedMs = new Map<string, number>()
    const placed = input.map((record, at) => {
      const { topic, partition, key } = record
      const name = `${topic} ${this.#unordered.has(topic) ? key : partition}`
      const clockMs = reachedMs.get(name) ?? 0
      const timesMs = input
        .slice(at)
        .filter((one) => one.topic === topic && one.partition === partition)
        .map(({ timestampMs }) => timestampMs)
      const from = timesMs.findIndex((ms) => ms <= this.wallClockMs + JUMP_MS)
      const { isLookingUp, hasOutliers, isUnordered } = this.plans.get(topic) ?? {}
      const isPlaced = from === 0 || (from > 0 && clockMs === 0 && isLookingUp)
      const judged = timesMs.slice(from, hasOutliers && !isUnordered ? undefined : from + 1)
      reachedMs.set(name, isPlaced ? placeOf(clockMs, judged) : clockMs)
      return { ...record, placeMs: reachedMs.get(name)! }
    })
    return placed.sort((a, b) => this.#compare(a, b))
  }

  #compare(a: Placed, b: Placed): number {
    const isRow = ({ topic }: InputRecord) => {
      return Number(this.readTables.some((one) => one.isFedBy(this.#sourceOf(topic).stream)))
    }
    const byName = Number(a.topic > b.topic) - Number(a.topic < b.topic)
    return a.placeMs - b.placeMs || isRow(b) - isRow(a) || byName || a.partition - b.partition
  }

  run(input: readonly InputRecord[]): void {
    const timed = this.timed.toSorted((a, b) => {
      return a.vertex.timedBefore - b.vertex.timedBefore || (a.name < b.name ? -1 : 1)
    })
    for (const { topic, key, value, timestampMs, placeMs } of this.sort(input)) {
      while (this.#nowMs < placeMs) {
        this.#nowMs++
        for (const one of timed) one.pass(one.vertex.eventMsAt(this.#nowMs))
      }
      this.step(() => this.#sourceOf(topic).stream.push(key, value, timestampMs))
    }
  }

  step(run: () => void, recover?: () => void): void {
    const outer = [this.#undo, this.#deferred] as const
    const deferred: Deferred[] = []
    this.#undo = []
    this.#deferred = deferred
    if (!this.isolated(run)) recover?.()
    ;[this.#undo, this.#deferred] = outer
    for (const { run } of deferred.sort((a, b) => a.rank - b.rank)) run()
  }

  /** Returns false if the function has failed. */
  isolated(run: () => void, isRecovery = false): boolean {
    const [undoCount, deferredCount] = [this.#undo.length, this.#deferred.length]
    try {
      run()
      return true
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      for (const one of this.#undo.splice(undoCount).reverse()) one()
      this.#deferred.length = deferredCount
      if (!isRecovery) this.failureCount++
      return false
    }
  }

  inherited(timestampMs = 0): number {
    return this.#nowMs > 0 && timestampMs > this.#nowMs + JUMP_MS ? 0 : timestampMs
  }

  defer(run: () => void): void {
    this.#deferred.push({ rank: 1, run })
  }

  proceed(run: () => void): void {
    this.#deferred.push({ rank: 0, run })
  }

  set<K, V>(map: Map<K, V>, key: K, value: V | undefined): void {
    const put = (one: V | undefined) => (one === undefined ? map.delete(key) : map.set(key, one))
    const before = map.get(key)
    this.#undo.push(() => put(before))
    put(value)
  }

  writerOf(topic: string, writer: Vertex) {
    const { inputs } = this.#sourceOf(topic).stream
    if (!inputs.some(({ from }) => from === writer)) inputs.push({ from: writer })
    return (key: unknown, value: unknown, timestampMs: number) => {
      this.results.push({ topic, key, value, timestampMs })
      this.#undo.push(() => this.results.pop())
      this.defer(() => this.step(() => this.#sourceOf(topic).stream.push(key, value, timestampMs)))
    }
  }
}
