/** The ways in which a node becomes slow while its process and its connections stay up. */
import type { SimCluster, SimNode } from '../runner/cluster.ts'

/** The delay that each of them adds to a write that involves the node. */
export const SLOW_BY_MS = 600
const RUNS_US = 40_000

export const SLOWNESSES = ['hung disk', 'stalling disk', 'slow link', 'starved'] as const
export type Slowness = (typeof SLOWNESSES)[number]

/** Slows a node down, and returns a function that makes it well again. */
export function slowDown(cluster: SimCluster, node: SimNode, slowness: Slowness): () => void {
  const { host, name } = node
  switch (slowness) {
    case 'hung disk':
      return host.disk.hang()
    case 'stalling disk': {
      const usual = host.disk.latencyUs
      host.disk.latencyUs = (operation, random) =>
        usual(operation, random) + (operation.startsWith('sync') ? SLOW_BY_MS * 1000 : 0)
      return () => cluster.restoreDisk(node)
    }
    case 'slow link': {
      const { links } = cluster.sim
      const before = links.latencyUs
      const isNode = (other: string) => cluster.nodes.some((one) => one.name === other)
      let extraUs = (SLOW_BY_MS * 1000) / 4
      links.latencyUs = (random, from, to) => {
        const isSlow = (from === name && isNode(to)) || (to === name && isNode(from))
        return before(random, from, to) + (isSlow ? extraUs : 0)
      }
      return () => {
        extraUs = 0
      }
    }
    case 'starved':
      return starve(cluster, node, SLOW_BY_MS * 1000, RUNS_US)
  }
}

/** Suspends and resumes a node's process in turns, and returns a function that ends this. */
export function starve(
  { sim: { scheduler } }: SimCluster,
  { host }: SimNode,
  suspendedUs: number,
  runsUs: number,
): () => void {
  let isOver = false
  const suspend = () => {
    if (isOver) return
    host.freeze()
    scheduler.after(suspendedUs, 'slow node', run)
  }
  const run = () => {
    host.thaw()
    scheduler.after(runsUs, 'slow node', suspend)
  }
  suspend()
  return () => {
    isOver = true
    host.thaw()
  }
}
