/**
 * Warms up servers before they are measured. How long a JVM needs depends on the machine and on the
 * workload, so the warm-up watches its JIT compilers. Three Kafka brokers on two cores keep
 * compiling for several minutes, and are slower and much less steady until they have finished.
 */
import { readdirSync, readFileSync } from 'node:fs'
import type { BenchmarkContext } from './benchmark.ts'
import { cpuSecondsOf } from './measure.ts'

/** The shortest warm-up of new servers. This is enough for V8, whose compilers are not watched. */
const FRESH_WARM_SECONDS = { odradek: 40, kafka: 60 }
/** A JVM compiles in bursts, so a few quiet seconds do not show that it has finished. */
const STEP_SECONDS = 30
const WARM_SECONDS_MAX = 900
/** Servers are warm once compilation takes less than this share of their CPU time in a step. */
const COMPILING_SHARE_MAX = 0.05

/** CPU seconds so far: of the servers, and of each compiler thread by its ID. */
export interface Usage {
  readonly totalSeconds: number
  readonly compilerSeconds: ReadonlyMap<string, number>
}

/** Returns a function that reads the usage of the processes. */
export function usageOf(pids: readonly number[]): () => Usage {
  return () => ({
    totalSeconds: cpuSecondsOf(pids),
    compilerSeconds: new Map(pids.flatMap(compilerThreadsOf)),
  })
}

function compilerThreadsOf(pid: number): [string, number][] {
  return readdirSync(`/proc/${pid}/task`).flatMap((thread): [string, number][] => {
    const read = (name: string) => readFileSync(`/proc/${pid}/task/${thread}/${name}`, 'latin1')
    try {
      if (!/^C[12] CompilerThre/.test(read('comm'))) return []
      return [[thread, Number.parseInt(read('schedstat'), 10) / 1e9]]
    } catch {
      return [] // The thread has exited.
    }
  })
}

/** The share of the CPU time between two readings that the servers spent on compilation. */
export function compilingShare(before: Usage, after: Usage): number {
  let seconds = 0
  for (const [thread, total] of after.compilerSeconds) {
    seconds += total - (before.compilerSeconds.get(thread) ?? 0)
  }
  return seconds === 0 ? 0 : seconds / (after.totalSeconds - before.totalSeconds)
}

/**
 * Applies the load for at least `leastSeconds`, and then until the servers have finished compiling.
 * Rejects if they never do, because a measurement would be misleading.
 */
export async function warmUp(
  usage: () => Usage,
  leastSeconds: number,
  load: (seconds: number) => Promise<unknown>,
): Promise<void> {
  if (leastSeconds > STEP_SECONDS) await load(leastSeconds - STEP_SECONDS)
  for (let seconds = leastSeconds; seconds <= WARM_SECONDS_MAX; seconds += STEP_SECONDS) {
    const before = usage()
    await load(STEP_SECONDS)
    if (compilingShare(before, usage()) < COMPILING_SHARE_MAX) return
  }
  throw new Error(`the servers are still compiling after ${WARM_SECONDS_MAX} s of load`)
}

/** Warms up new servers, for as long as the command line or else their compilers require. */
export async function warmUpServers(
  { target, warmUpSeconds }: BenchmarkContext,
  pids: readonly number[],
  load: (seconds: number) => Promise<unknown>,
): Promise<void> {
  const { peer } = target.options
  const leastSeconds = FRESH_WARM_SECONDS[peer]
  if (warmUpSeconds === undefined) await warmUp(usageOf(pids), leastSeconds, load)
  else await load(peer === 'kafka' ? warmUpSeconds : Math.min(warmUpSeconds, leastSeconds))
}
