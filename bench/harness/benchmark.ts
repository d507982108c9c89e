/* The interface between the runner and the individual benchmarks. */
import type { ServerOptions } from '../../chaos-tests/cluster/processes.ts'

export interface Target {
  options: ServerOptions
  port: number
  pid: number
}

export interface BenchmarkContext {
  target: Target
  seconds: number
  warmSeconds: number
  /** Number of faults to inject. Overrides the benchmark's default. */
  faults?: number
}

/** Named measurements of one run. The names are keys in the JSON output. */
export type Results = Record<string, number>

export interface Benchmark {
  name: string
  /** Another name that selects this benchmark. Results are always stored under `name`. */
  alias?: string
  startsOwnServers: boolean
  /** Maximum repetitions of a benchmark that starts its own servers. Others follow `--runs`. */
  runs?: number
  /** Whether `--short` includes this benchmark. */
  inShort: boolean
  run: (context: BenchmarkContext) => Promise<Results>
}
