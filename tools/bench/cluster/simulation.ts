/** Measures the speed of the cluster simulation on a fixed list of seeds, in this process. */
import type { PaceName } from '../../../chaos-tests/sim/runner/paces.ts'
import { paceOfSeed, planOfSeed } from '../../../chaos-tests/sim/runner/run-seed.ts'
import { runPlan } from '../../../chaos-tests/sim/runner/sim-run.ts'
import type { Results } from '../harness/benchmark.ts'

const SEEDS = 60
const HOUR_MS = 3_600_000

class Cost {
  virtualMs = 0
  cpuMs = 0
  events = 0

  add({ virtualMs, cpuMs, events }: Pick<Cost, 'virtualMs' | 'cpuMs' | 'events'>): void {
    this.virtualMs += virtualMs
    this.cpuMs += cpuMs
    this.events += events
  }
}

async function costOf(seed: number): Promise<Cost> {
  const before = process.cpuUsage()
  const { virtualMs, eventCount } = await runPlan(planOfSeed(seed))
  const { user, system } = process.cpuUsage(before)
  const cost = new Cost()
  cost.add({ virtualMs, cpuMs: (user + system) / 1000, events: eventCount })
  return cost
}

/** Reports the totals over all seeds, and the speed for each pace. */
export async function simulationBenchmark(): Promise<Results> {
  // Warm up the JIT compiler.
  await costOf(SEEDS + 1)
  const all = new Cost()
  const byPace = new Map<PaceName, Cost>()
  for (let seed = 1; seed <= SEEDS; seed++) {
    const cost = await costOf(seed)
    const pace = paceOfSeed(seed)
    if (!byPace.has(pace)) byPace.set(pace, new Cost())
    byPace.get(pace)!.add(cost)
    all.add(cost)
  }
  return {
    'x real time': all.virtualMs / all.cpuMs,
    'CPU s a virtual hour': (all.cpuMs / 1000 / all.virtualMs) * HOUR_MS,
    'us an event': (all.cpuMs * 1000) / all.events,
    'events a virtual s': (all.events * 1000) / all.virtualMs,
    ...Object.fromEntries(
      [...byPace].map(([pace, { virtualMs, cpuMs }]) => [
        `${pace}: x real time`,
        virtualMs / cpuMs,
      ]),
    ),
  }
}
