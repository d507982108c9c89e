/** The samples of one measurement, in monotonic time. */

export const SAMPLE_MS = 10_000
/** Elections, log creation and coordinator loads normally finish well within this time. */
export const STALL_MS = 5000
export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS

/** A step function. Only changes are stored, so an idle partition or group costs one point. */
export class Series {
  readonly #keepMs: number
  /** Alternating times and values, which take a third of the memory of objects. */
  readonly #points: number[] = []
  #lastMs = 0

  constructor(keepMs: number) {
    this.#keepMs = keepMs
  }

  /** The time of the newest sample. */
  get lastMs(): number {
    return this.#lastMs
  }

  /** The length of the history. */
  get spanMs(): number {
    return Math.min(this.#keepMs, this.#lastMs - (this.#points[0] ?? this.#lastMs))
  }

  get latest(): number {
    return this.#points.at(-1) ?? Number.NaN
  }

  /** The change over the whole history. */
  get increase(): number {
    return this.latest - this.at(this.#lastMs - this.spanMs)
  }

  /** NaN records that the value is unknown. */
  add(atMs: number, value: number): void {
    const points = this.#points
    this.#lastMs = atMs
    if (!Object.is(points.at(-1), value)) points.push(atMs, value)
    while (points.length > 2 && points[2]! <= atMs - this.#keepMs) points.splice(0, 2)
  }

  /** Returns the value at a time, or NaN if it is unknown. */
  at(atMs: number): number {
    let [low, high] = [0, this.#points.length / 2]
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#points[2 * middle]! <= atMs) low = middle + 1
      else high = middle
    }
    return this.#points[2 * low - 1] ?? Number.NaN
  }

  /** Returns the change per second between two times, or NaN if either value is unknown. */
  rate(fromMs: number, toMs: number): number {
    return (1000 * (this.at(toMs) - this.at(fromMs))) / (toMs - fromMs)
  }
}
