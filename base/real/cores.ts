/** Finds out how many cores this process may use. */
import { availableParallelism } from 'node:os'
import { systemText } from './system-text.ts'

/** Counts the CPU limit of a container, rounded down to whole cores. */
export function usableCores(read = systemText, cores = availableParallelism()): number {
  return Math.max(1, Math.floor(Math.min(cores, ...limitsOfCgroupV1(read))))
}

/**
 * Node finds only the limits of cgroup v2. Each ancestor of a cgroup limits it too, and a container
 * may see its own cgroup as the root.
 */
function* limitsOfCgroupV1(read: typeof systemText): Generator<number> {
  const path = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)/m.exec(read('/proc/self/cgroup') ?? '')?.[1]
  let folder = '/sys/fs/cgroup/cpu'
  for (const name of path?.split('/') ?? []) {
    folder += `${name}/`
    const limit =
      Number(read(`${folder}cpu.cfs_quota_us`)) / Number(read(`${folder}cpu.cfs_period_us`))
    if (limit > 0) yield limit
  }
}
