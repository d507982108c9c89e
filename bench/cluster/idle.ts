/* What nodes take of memory and CPU while no client asks anything of them. */
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { ServerGroup } from '../../chaos-tests/cluster/server-group.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'

/** Until the runtime has compiled and collected what the start left. */
const SETTLE_MS = 20_000
/** CPU time is counted in hundredths of a second, so it takes a while to add up. */
const TIMES_AS_LONG = 5

export async function idleRow({ target, seconds }: RowContext, count: number): Promise<Figures> {
  const group = await ServerGroup.start({ ...target.options, count })
  try {
    await sleep(SETTLE_MS)
    const pids = group.nodes.map(({ pid }) => pid)
    const before = pids.map(cpuSeconds)
    const watchedSeconds = seconds * TIMES_AS_LONG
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
