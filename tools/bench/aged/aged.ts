/** Times every ordinary operation on a generated cluster with a year of data. */

import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'
import { generateCluster } from './generator.ts'
import { measure } from './measure.ts'
import { OPERATIONS, settle } from './operations.ts'

async function run({ target }: BenchmarkContext, scale: number): Promise<Results> {
  if (target.options.peer !== 'odradek') throw new Error('only Odradek can be aged')
  const cluster = await generateCluster(scale, target.options.program)
  const results: Results = {}
  try {
    await cluster.group.start()
    await settle(cluster)
    for (const operation of OPERATIONS) {
      for (const [name, value] of Object.entries(await measure(cluster, operation))) {
        results[`${operation.name}: ${name}`] = value
      }
    }
    return results
  } finally {
    await cluster.remove()
  }
}

export const AGED_BENCHMARKS: readonly Benchmark[] = Object.entries({
  aged: 1,
  'aged-tenth': 0.1,
}).map(([name, scale]) => ({
  name,
  startsOwnServers: true,
  runs: 1,
  inShort: false,
  run: (context) => run(context, scale),
}))
