/* The interface between the runner and the individual benchmarks. */
import type { Peer, ServerOptions } from '../../rig/processes.ts'
import type { ServerGroup } from '../../rig/server-group.ts'

export interface Target {
  options: ServerOptions
  /** Returns the cluster of the previous benchmark, or starts one. See `usesSharedCluster`. */
  sharedCluster(start: () => Promise<ServerGroup>): Promise<ServerGroup>
}

export interface BenchmarkContext {
  target: Target
  seconds: number
  warmSeconds: number
  /** The run only checks that the benchmark works, so it uses the smallest sizes and durations. */
  isShort: boolean
  /** Warms new servers up for this long, instead of until their JIT compilers have finished. */
  warmUpSeconds?: number | undefined
  /** Number of faults to inject. Overrides the benchmark's default. */
  faults?: number | undefined
  /** Overrides the sizes of the churn benchmarks. */
  churn?: Partial<Record<'scale' | 'heapMb' | 'concurrency', number | undefined>>
  /** The only group of rows that the benchmark `wide` runs. */
  group?: string | undefined
}

/** Named measurements of one run. The names are keys in the JSON output. */
export type Results = Record<string, number>

/** Renames each result to `LABEL: MEASUREMENT`. */
export function labeled(label: string, results: Results): Results {
  return Object.fromEntries(
    Object.entries(results).map(([name, value]) => [`${label}: ${name}`, value]),
  )
}

/** Measures each case in turn, and labels its results. */
export async function casesOf<T>(
  cases: readonly (readonly [string, T])[],
  measure: (settings: T) => Promise<Results>,
): Promise<Results> {
  const all: Results = {}
  for (const [label, settings] of cases) Object.assign(all, labeled(label, await measure(settings)))
  return all
}

/** A peer, or the previous release of Odradek. */
export type System = Peer | 'previous'

/** The runs of one benchmark on one system, summarized. */
export interface Measured {
  /** The name of the benchmark. */
  row: string
  peer: System
  figures: Record<string, { median: number; min: number; max: number }>
  error?: string
}

export type Benchmark = SeparateBenchmark | AlternatingBenchmark

interface Listed {
  name: string
  /** Consecutive benchmarks with this flag use one cluster, which is warmed up only once. */
  usesSharedCluster?: boolean
  /** Whether this benchmark takes so long that it runs only if it is named, or with `--short`. */
  needsName?: boolean
}

/** A benchmark that starts and removes its servers in each run, so that only one system is up. */
export interface SeparateBenchmark extends Listed {
  /** The maximum number of repetitions, which is 1 by default. */
  runs?: number
  run: (context: BenchmarkContext) => Promise<Results>
}

/** Servers that have been started and warmed up for one benchmark. */
export interface Prepared {
  /** A short load that takes the place of the discarded first run. */
  resume?(): Promise<unknown>
  measure(): Promise<Results>
  close(): Promise<void>
}

/**
 * A benchmark whose servers stay up between its runs. With a peer, both systems keep running and
 * are loaded in turn, so that both are warm and see the same conditions.
 */
export interface AlternatingBenchmark extends Listed {
  prepare: (context: BenchmarkContext) => Promise<Prepared>
}
