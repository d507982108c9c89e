/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 26
export const HEADLINE_SECONDS = 8

/** A cell has the first figure with its range, and the median of the second. */
type Row = readonly [label: string, benchmark: string, figure: string, second?: string]

const perfToolRows = (name: string, suffix: string): Row[] =>
  [
    ['Producing records of 1,000 bytes', 'producing 1,000 bytes'],
    ['Producing records of 100 bytes', 'producing 100 bytes'],
    ['Consuming records of 1,000 bytes', 'consuming 1,000 bytes'],
  ].map(([label, run]) => [
    `${label}${suffix}: MB/s; CPU in s/GB`,
    name,
    `${run}: MB/s`,
    `${run}: CPU s/GB`,
  ])

const ROWS: readonly Row[] = [
  ...perfToolRows('perf-tools-tls', ', secure'),
  ...perfToolRows('perf-tools-plaintext', ', plaintext'),
  [
    '20 producers and 3 groups at 1,000 records/s: p99 latency in ms',
    'delivery-services',
    '1000/s: p99 ms',
  ],
  ['100 partitions at 6,000 records/s: p99 latency in ms', 'delivery-pipeline', '6000/s: p99 ms'],
  ['Median pause when the leader is killed, in ms', 'failover-kill', 'p50 ms'],
]

export const HEADLINE_BENCHMARKS: ReadonlySet<string> = new Set(ROWS.map(([, name]) => name))

/** More digits would claim a precision that no run has. */
const rounded = (value: number): string => Number(value.toPrecision(2)).toLocaleString('en-US')

/** Returns a Markdown table of the medians and ranges. */
export function headlineTable(results: readonly Measured[]): string {
  const rows = ROWS.map(([label, name, figure, second]) => {
    const cells = ['odradek', 'kafka'].map((peer) => {
      const result = results.find((one) => one.row === name && one.peer === peer)
      const found = result?.figures[figure]
      if (found === undefined) return result?.error === undefined ? 'Not measured' : 'failed'
      const [min, max] = [rounded(found.min), rounded(found.max)]
      const range = min === max ? '' : ` (${min} to ${max})`
      const rest = second === undefined ? '' : `; ${rounded(result!.figures[second]!.median)}`
      return `${rounded(found.median)}${range}${rest}`
    })
    return `| ${label} | ${cells.join(' | ')} |`
  })
  return ['| Measurement | Odradek | Kafka |', '|---|---|---|', ...rows].join('\n')
}
