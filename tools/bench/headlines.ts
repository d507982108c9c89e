/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 24
export const HEADLINE_RUNS = 5
/** A run must be much longer than the latency at the maximum rate, which reaches 3 s. */
export const HEADLINE_SECONDS = 10

const ROWS = [
  ['Producer p99 latency at 3,000 records/s, in ms', 'keyed-100p', 'p99 ms'],
  ['Producer p99 latency at 20,000 records/s, in ms', 'keyed-20k-100p', 'p99 ms'],
  ['Maximum produce rate, in records/s', 'keyed-max-100p', 'records/s'],
  ['The same on 1,000 partitions', 'keyed-max-1000p', 'records/s'],
  ['One consumer reading a backlog, in records/s', 'keyed-consume-100p', 'records/s'],
  ['Peak memory per node on 100 partitions, in MB', 'keyed-max-100p', 'peak MB'],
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
