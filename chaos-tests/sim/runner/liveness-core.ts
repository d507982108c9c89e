/**
 * Tests liveness under permanent faults. A connected core of healthy nodes must keep serving while
 * the other nodes stay down, suspended, partitioned, half connected or slow.
 */

import type { SimRandom } from '../../../base/sim/random.ts'
import { blockAround } from '../faults/link-graphs.ts'
import { SLOWNESSES, slowDown } from '../faults/slowness.ts'
import type { SimCluster, SimNode } from './cluster.ts'

const WAYS = ['down', 'stopped', 'cut off', ...SLOWNESSES] as const

export type Way = (typeof WAYS)[number] | 'half connected'

export interface Broken {
  readonly node: SimNode
  readonly way: Way
}

/**
 * Picks the nodes that stay broken, and the way in which each is broken. A majority of the voters
 * and `minIsr` in-sync replicas of every partition stay healthy. Picks no nodes if there is no
 * controller.
 */
export function pickBroken(cluster: SimCluster, random: SimRandom, minIsr: number): Broken[] {
  const controller = cluster.controller()?.running
  if (controller === undefined) return []
  const partitions = [...controller.quorum.image.topics.values()].flatMap((topic) => {
    return topic.partitions.filter(({ isr }) => isr.length >= minIsr)
  })
  const voters = controller.quorum.voters.map(({ nodeId }) => nodeId)
  const broken: Broken[] = []
  const most = random.between(1, Math.floor((cluster.nodes.length - 1) / 2))
  const left = [...cluster.nodes]
  while (left.length > 0 && broken.length < most) {
    const node = left.splice(random.below(left.length), 1)[0]!
    const gone = new Set([node.id, ...broken.map((one) => one.node.id)])
    const remain = (ids: readonly number[]) => ids.filter((id) => !gone.has(id)).length
    const serves = partitions.every(({ isr }) => remain(isr) >= minIsr)
    if (!serves || remain(voters) * 2 <= voters.length) continue
    broken.push({ node, way: random.pick(WAYS) })
  }
  if (random.chance(0.4)) return broken.map(({ node }) => ({ node, way: 'half connected' }))
  return broken
}

/** Breaks a node, and returns a function that repairs it. */
export function breakOff(cluster: SimCluster, { node, way }: Broken, clients: readonly string[]) {
  const { host, name } = node
  switch (way) {
    case 'down':
      cluster.kill(node)
      return () => cluster.start(node)
    case 'stopped':
      host.freeze()
      return () => host.thaw()
    case 'cut off': {
      const { links } = cluster.sim
      const others = [...cluster.nodes.map((one) => one.name), ...clients].filter(
        (one) => one !== name,
      )
      for (const other of others) links.cut(name, other)
      return () => {
        for (const other of others) links.heal(name, other)
      }
    }
    case 'half connected':
      return blockAround(cluster, node, cluster.sim.random.split(`${way} ${name}`))
    default:
      return slowDown(cluster, node, way)
  }
}
