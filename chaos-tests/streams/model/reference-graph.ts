/** The graph of the reference interpreter, and what its operators need from the interpreter. */

export type Push = (key: unknown, value: unknown, timestampMs: number) => void

/** An operator with windows or timers. */
export interface Timed {
  readonly name: string
  readonly vertex: Vertex
  /** Advances its event time, and runs a step for each result that is due. */
  pass(eventMs: number): void
}

export interface Flow {
  readonly timed: Timed[]
  /** The tables whose rows some operator reads. */
  readonly readTables: Vertex[]
  /** Whether a join of tables has failed for a change, at which the library may stop. */
  hasFailedJoin: boolean
  /** Runs a step. If it throws RangeError, undoes it and runs the recovery instead. */
  step(run: () => void, recover?: () => void): void
  /** Runs a part of the current step that fails alone. Returns false if it has failed. */
  isolated(run: () => void, isRecovery?: boolean): boolean
  /** Runs a function after the current step, unless that fails. */
  defer(run: () => void): void
  /** Works like `defer`, but runs before all that the step passes to `defer`. */
  proceed(run: () => void): void
  /** Returns the timestamp of a row for a result to take on, or 0 if it comes from an outlier. */
  inherited(timestampMs: number | undefined): number
  /** Changes a map as part of the current step. Undefined deletes the key. */
  set<K, V>(map: Map<K, V>, key: K, value: V | undefined): void
  writerOf(topic: string, writer: Vertex): Push
}

export interface Link {
  readonly from: Vertex
  /** Returns the lowest timestamp still to come, given the event time of `from`. */
  readonly heldBack?: (eventMs: number) => number
  /** Whether `from` is a table that is only read. */
  readonly isRead?: boolean
}

export class Vertex {
  readonly flow: Flow
  readonly inputs: Link[]
  readonly #takers: Push[] = []

  constructor(flow: Flow, inputs: Link[]) {
    this.flow = flow
    this.inputs = inputs
  }

  readonly push: Push = (key, value, timestampMs) => {
    for (const take of this.#takers) take(key, value, timestampMs)
  }

  take(taker: Push, isFirst = false): void {
    this.#takers.splice(isFirst ? 0 : this.#takers.length, 0, taker)
  }

  eventMsAt(nowMs: number): number {
    const timesMs = this.inputs.flatMap(({ from, heldBack, isRead }) => {
      const eventMs = from.eventMsAt(nowMs)
      return isRead ? [] : [eventMs, heldBack?.(eventMs) ?? eventMs]
    })
    return Math.min(nowMs, ...timesMs)
  }

  /** The highest number of operators with time on a path that leads here. */
  get timedBefore(): number {
    const isTimed = (one: Vertex) => this.flow.timed.some(({ vertex }) => vertex === one)
    return Math.max(0, ...this.inputs.map(({ from }) => from.timedBefore + Number(isTimed(from))))
  }

  isFedBy(source: Vertex): boolean {
    return (
      this === source || this.inputs.some(({ from, isRead }) => !isRead && from.isFedBy(source))
    )
  }
}

/** Orders keys as their encodings are ordered. */
export const idOf = (key: unknown): string => (typeof key === 'string' ? key : JSON.stringify(key))
export const byText = (a: string, b: string): number => Number(a > b) - Number(a < b)
