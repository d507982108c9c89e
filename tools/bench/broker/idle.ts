/** Measures the memory and CPU usage of an idle node. */
import { sleep, startServer } from '../../rig/processes.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'

/** An idle node runs so little code that JIT compilation goes on for two minutes. */
const SETTLE_MS = 150_000
/** CPU time has a resolution of 10 ms, so an idle node needs a longer measurement. */
const DURATION_FACTOR = 5

export async function idleBenchmark(context: BenchmarkContext): Promise<Results> {
  const server = await startServer(context.target.options)
  try {
    if (!context.isShort) await sleep(SETTLE_MS)
    const before = cpuSeconds(server.pid)
    const seconds = context.seconds * DURATION_FACTOR
    await sleep(seconds * 1000)
    return {
      'memory MB': residentBytes(server.pid) / 1e6,
      'CPU %': (100 * (cpuSeconds(server.pid) - before)) / seconds,
    }
  } finally {
    await server.remove()
  }
}
