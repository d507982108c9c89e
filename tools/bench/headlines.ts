/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 26
export const HEADLINE_SECONDS = 8

type Row = readonly [label: string, benchmark: string, figure: string]

const perfToolRows = (name: string, suffix: string): Row[] => [
  [`Producing records of 1,000 bytes${suffix}: MB/s`, name, 'producing 1,000 bytes: MB/s'],
  [`Producing records of 100 bytes${suffix}: MB/s`, name, 'producing 100 bytes: MB/s'],
  [`Consuming records of 1,000 bytes${suffix}: MB/s`, name, 'consuming 1,000 bytes: MB/s'],
]

const ROWS: readonly Row[] = [
  ...perfToolRows('perf-tools-plaintext', ''),
  ...perfToolRows('perf-tools-tls', ', with TLS'),
  [
    '20 producers and 3 groups at 1,000 records/s: p99 latency in ms',
    'delivery-services',
    '1000/s: p99 ms',
  ],
  ['100 partitions at 6,000 records/s: p99 latency in ms', 'delivery-pipeline', '6000/s: p99 ms'],
  ['A service at 1,000 records/s: p99 latency in ms', 'service-steady', 'alone: p99 ms'],
  ['The same beside 10,000 idle partitions', 'service-steady', 'beside idle partitions: p99 ms'],
  ['Median pause when the leader is killed, in ms', 'failover-kill', 'p50 ms'],
]

export const HEADLINE_BENCHMARKS: ReadonlySet<string> = new Set(ROWS.map(([, name]) => name))

/** More digits would claim a precision that no run has. */
const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en-US')

/** Returns a Markdown table of the medians and ranges. */
export function headlineTable(results: readonly Measured[]): string {
  const rows = ROWS.map(([label, name, figure]) => {
    const cells = ['odradek', 'kafka'].map((peer) => {
      const result = results.find((one) => one.row === name && one.peer === peer)
      const found = result?.figures[figure]
      if (found === undefined) return result?.error === undefined ? 'Not measured' : 'failed'
      if (rounded(found.min) === rounded(found.max)) return rounded(found.median)
      return `${rounded(found.median)} (${rounded(found.min)} to ${rounded(found.max)})`
    })
    return `| ${label} | ${cells.join(' | ')} |`
  })
  return ['| Measurement | Odradek | Kafka |', '|---|---|---|', ...rows].join('\n')
}
