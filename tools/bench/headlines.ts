/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 24
export const HEADLINE_RUNS = 3
/** A run includes journal checkpoints and the kernel's writeback, which come every 30 s. */
export const HEADLINE_SECONDS = 60

const ROWS = [
  [
    'Services: 20 producers, 3 groups that commit each poll, in records/s',
    'delivery-services',
    'records/s',
  ],
  ['Fan-out to 20 groups, in records/s', 'delivery-fan-out', 'records/s'],
  ['Pipeline: 100 partitions and 2 groups, in records/s', 'delivery-pipeline', 'records/s'],
  ['The same with TLS, SCRAM and the Java client', 'delivery-secured', 'records/s'],
  ['Broker CPU at 100 records/s, in cores', 'delivery-quiet', 'cores'],
  ['Producers alone, at any latency, in records/s', 'keyed-max-100p', 'records/s'],
  ['One consumer reading a backlog, in records/s', 'keyed-consume-100p', 'records/s'],
  ['Peak memory per node, in MB', 'keyed-max-100p', 'peak MB'],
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
      // Memory is one high-water mark, so it has no range.
      if (figure === 'peak MB') return rounded(found.max)
      return `${rounded(found.median)} (${rounded(found.min)} to ${rounded(found.max)})`
    })
    return `| ${label} | ${cells.join(' | ')} |`
  })
  return ['| Measurement | Odradek | Kafka |', '|---|---|---|', ...rows].join('\n')
}
