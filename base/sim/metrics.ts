/** Metrics that a test can read. */
import { Histogram, type Labels, type MetricFamily, type Metrics } from '../metrics.ts'

export class SimMetrics implements Metrics {
  readonly #families = new Map<string, MetricFamily>()

  register(family: MetricFamily): () => void {
    const { name } = family
    if (this.#families.has(name)) throw new Error(`metric ${name} is already registered`)
    this.#families.set(name, family)
    return () => {
      if (this.#families.get(name) === family) this.#families.delete(name)
    }
  }

  /** Sums the series of a family that match `labels`. Returns undefined if none matches. */
  value(name: string, labels: Labels = {}): number | undefined {
    let sum: number | undefined
    this.#families.get(name)?.collect((has, value) => {
      if (!Object.entries(labels).every(([label, wanted]) => has[label] === wanted)) return
      sum = (sum ?? 0) + (value instanceof Histogram ? value.count : value)
    })
    return sum
  }
}
