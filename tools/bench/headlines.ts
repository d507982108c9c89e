/** The table of the README: its benchmarks, and how their results are printed. */
import type { Measured } from './harness/benchmark.ts'

/** The Node.js version of the container image. */
export const HEADLINE_NODE = 24
export const HEADLINE_RUNS = 3
/** A run includes journal checkpoints and the kernel's writeback, which come every 30 s. */
export const HEADLINE_SECONDS = 60

const ROWS = [
  ['20 producers and 3 groups, in records/s', 'delivery-services', 'records/s'],
  ['Producers alone, at any latency (5 MB segments)', 'keyed-max-100p', 'records/s'],
  ['Reading a cached backlog (5 MB segments)', 'keyed-consume-100p', 'records/s'],
  ['Broker cores at 100 records/s', 'delivery-quiet', 'cores'],
  ['Peak MB per node, at any rate', 'keyed-max-100p', 'peak MB'],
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
      if (found.min === found.max) return rounded(found.median)
      return `${rounded(found.median)} (${rounded(found.min)} to ${rounded(found.max)})`
    })
    return `| ${label} | ${cells.join(' | ')} |`
  })
  return ['| Measurement | Odradek | Kafka |', '|---|---|---|', ...rows].join('\n')
}
