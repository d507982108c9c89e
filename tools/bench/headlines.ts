/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 24
export const HEADLINE_RUNS = 3
export const HEADLINE_SECONDS = 8

const ROWS = [
  [
    '20 producers and 3 groups at 1,000 records/s: p99 latency in ms',
    'delivery-services',
    '1000/s: p99 ms',
  ],
  ['CPU cores that the brokers use for that load', 'delivery-services', '1000/s: cores'],
  ['100 partitions at 6,000 records/s: p99 latency in ms', 'delivery-pipeline', '6000/s: p99 ms'],
  ['CPU cores that the brokers use for that load', 'delivery-pipeline', '6000/s: cores'],
  ['100 partitions, as fast as possible: records/s', 'keyed-max-100p', 'records/s'],
  ['One node, large zstd batches, no fsync: uncompressed MB/s', 'bulk', 'zstd: MB/s'],
] as const

export const HEADLINE_BENCHMARKS: ReadonlySet<string> = new Set(ROWS.map(([, name]) => name))

/** More digits would claim a precision that no run has. */
const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en-US')

/** Returns a Markdown table of the medians and ranges. */
export function headlineTable(results: readonly Measured[]): string {
  const rows = ROWS.map(([label, name, figure]) => {
    const cells = ['odradek', 'kafka'].map((peer) => {
      const found = results.find((one) => one.row === name && one.peer === peer)?.figures[figure]
      if (found === undefined) return 'failed'
      if (rounded(found.min) === rounded(found.max)) return rounded(found.median)
      return `${rounded(found.median)} (${rounded(found.min)} to ${rounded(found.max)})`
    })
    return `| ${label} | ${cells.join(' | ')} |`
  })
  return ['| Measurement | Odradek | Kafka |', '|---|---|---|', ...rows].join('\n')
}
