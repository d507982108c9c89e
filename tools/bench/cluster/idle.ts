/** Measures the memory and CPU usage of idle nodes. */
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'

/** An idle node runs so little code that JIT compilation goes on for two minutes. */
const SETTLE_MS = 150_000
/** CPU time has a resolution of 10 ms, so an idle node needs a longer measurement. */
const DURATION_FACTOR = 5

export async function idleBenchmark(
  { target, seconds }: BenchmarkContext,
  count: number,
): Promise<Results> {
  const group = await ServerGroup.start({ ...target.options, count })
  try {
    await sleep(SETTLE_MS)
    const pids = group.nodes.map(({ pid }) => pid)
    const before = pids.map(cpuSeconds)
    const watchedSeconds = seconds * DURATION_FACTOR
    await sleep(watchedSeconds * 1000)
    const percents = pids.map((pid, at) => ((cpuSeconds(pid) - before[at]!) / watchedSeconds) * 100)
    return {
      'memory MB': Math.max(...pids.map(residentBytes)) / 1e6,
      'CPU %': percents.reduce((sum, percent) => sum + percent) / count,
      'CPU % at most': Math.max(...percents),
    }
  } finally {
    await group.remove()
  }
}
