/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 24
export const HEADLINE_RUNS = 3
/** A run must be much longer than the latency at the maximum rate, which reaches 2 s. */
export const HEADLINE_SECONDS = 6

const ROWS = [
  ['Broker CPU at 3,000 records/s, in s/GB', 'keyed-100p', 'CPU s/GB'],
  ['Broker CPU at 20,000 records/s, in s/GB', 'keyed-20k-100p', 'CPU s/GB'],
  ['Median producer latency at 20,000 records/s, in ms', 'keyed-20k-100p', 'p50 ms'],
  ['Maximum records/s with the defaults: only Odradek fsyncs', 'keyed-max-100p', 'records/s'],
  ['The same if neither fsyncs', 'keyed-unsynced-max-100p', 'records/s'],
  ['The same if both fsync', 'keyed-synced-max-100p', 'records/s'],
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
