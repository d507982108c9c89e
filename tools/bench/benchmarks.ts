/**
 * The list of benchmarks. Each supports a figure of the manual, a decision or a target, and
 * docs/internals/benchmarks.md says which. run.ts repeats them and prints their results.
 */

import { deletionsBenchmark } from './broker/deletions.ts'
import { idleBenchmark } from './broker/idle.ts'
import { REQUEST_BENCHMARKS } from './broker/requests.ts'
import { startBenchmark } from './broker/start.ts'
import { CHURN_BENCHMARKS } from './churn/churn.ts'
import { BULK_BENCHMARKS } from './cluster/bulk.ts'
import { DELIVERY_BENCHMARKS } from './cluster/delivery.ts'
import { EVENT_LOOP_BENCHMARKS } from './cluster/event-loop.ts'
import { FAILOVER_BENCHMARKS } from './cluster/failover.ts'
import { FEED_BENCHMARKS } from './cluster/feed.ts'
import { KEYED_BENCHMARKS } from './cluster/keyed.ts'
import { manyReplicasBenchmark } from './cluster/many-replicas.ts'
import { PERF_TOOLS_BENCHMARKS } from './cluster/perf-tools.ts'
import { QUEUE_BENCHMARKS } from './cluster/queue.ts'
import type { Benchmark } from './harness/benchmark.ts'
import { HEADLINE_BENCHMARKS } from './headlines.ts'
import { controlBenchmark } from './service/control.ts'
import { steadyServiceBenchmark } from './service/steady-service.ts'
import { wideBenchmark } from './wide/wide.ts'

/** Benchmarks that create and delete thousands of files come last, because they slow ext4 down. */
export const BENCHMARKS: readonly Benchmark[] = [
  { name: 'start', runs: 3, run: startBenchmark },
  { name: 'idle', run: idleBenchmark },
  { name: 'wide', run: wideBenchmark },
  ...REQUEST_BENCHMARKS,
  ...EVENT_LOOP_BENCHMARKS,
  ...PERF_TOOLS_BENCHMARKS,
  ...DELIVERY_BENCHMARKS,
  ...KEYED_BENCHMARKS,
  ...FEED_BENCHMARKS,
  ...BULK_BENCHMARKS,
  ...QUEUE_BENCHMARKS,
  ...FAILOVER_BENCHMARKS,
  { name: 'service-control', run: controlBenchmark },
  { name: 'service-steady', run: steadyServiceBenchmark },
  { name: 'deletions', run: deletionsBenchmark },
  { name: 'many-10000x3', run: manyReplicasBenchmark },
  ...CHURN_BENCHMARKS,
]

export interface Selection {
  /** Names of benchmarks, or their beginnings. */
  readonly prefixes: readonly string[]
  readonly hasHeadlines: boolean
  readonly isShort: boolean
}

export function selectBenchmarks({ prefixes, hasHeadlines, isShort }: Selection): Benchmark[] {
  return BENCHMARKS.filter(({ name, needsName }) => {
    if (prefixes.some((prefix) => name.startsWith(prefix))) return true
    if (hasHeadlines) return HEADLINE_BENCHMARKS.has(name)
    return prefixes.length === 0 && (isShort || needsName !== true)
  })
}
