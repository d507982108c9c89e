/**
 * Metrics that cost only a field increment to update. Components own plain counters and histograms,
 * and register a family that reads them on each scrape. `base/real/exposition.ts` renders them.
 */

export type MetricType = 'counter' | 'gauge' | 'histogram'
export type Labels = Readonly<Record<string, string>>

/** Bucket bounds for durations, which double from 0.5 ms up to 8 s. */
export const SECONDS_BUCKETS: readonly number[] = Array.from(
  { length: 15 },
  (_, n) => 0.0005 * 2 ** n,
)
/** Bucket bounds for sizes: powers of 4, starting at 64 bytes. */
export const BYTES_BUCKETS: readonly number[] = Array.from({ length: 12 }, (_, n) => 64 * 4 ** n)

/**
 * A histogram whose `observe` updates one bucket. Cumulative counts are computed on each scrape.
 */
export class Histogram {
  readonly bounds: readonly number[]
  /** One count per bound, plus an overflow bucket. Not cumulative. */
  readonly counts: Float64Array
  sum = 0
  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.counts = new Float64Array(bounds.length + 1)
  }
  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0)
  }
  observe(value: number): void {
    let slot = 0
    while (slot < this.bounds.length && value > this.bounds[slot]!) slot++
    this.counts[slot]!++
    this.sum += value
  }
}

export interface MetricFamily {
  readonly name: string
  readonly type: MetricType
  readonly help: string
  /** Called at each scrape; emits every series of the family. */
  collect(emit: (labels: Labels, value: number | Histogram) => void): Collection
}

/** A family whose work grows with the state is a generator, and can be paused at each `yield`. */
export type Collection = void | Generator<void>

export interface Metrics {
  /** Registers a family under a unique name. */
  register(family: MetricFamily): void
}
