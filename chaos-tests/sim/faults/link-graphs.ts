/** Sets of blocked directions between nodes, and which of them leave a connected majority. */
import { FIREWALL_RULES, type FirewallRule } from '../../../base/sim/machine.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import type { SimCluster, SimNode } from '../runner/cluster.ts'

/** The connections that one node opens to another. */
export type Direction = readonly [from: number, to: number]

export const RULES = Object.keys(FIREWALL_RULES) as readonly FirewallRule[]

export function directionsOf(ids: readonly number[]): Direction[] {
  return ids.flatMap((from) => ids.filter((to) => to !== from).map((to) => [from, to] as const))
}

export function subsetsOf<T>(items: readonly T[]): T[][] {
  return Array.from({ length: 2 ** items.length }, (_, bits) => {
    return items.filter((_, at) => (bits >> at) % 2 === 1)
  })
}

export const nameOf = (blocked: readonly Direction[]): string =>
  blocked.map((direction) => direction.join('>')).join(' ') || 'nothing'

export function hasConnectedMajority(
  ids: readonly number[],
  blocked: readonly Direction[],
): boolean {
  return subsetsOf(ids).some(
    (some) =>
      2 * some.length > ids.length &&
      !blocked.some((ends) => ends.every((id) => some.includes(id))),
  )
}

/** Picks at least one of the directions that begin or end at the given nodes. */
export function someAround(
  random: SimRandom,
  ids: readonly number[],
  faulty: readonly number[],
): Direction[] {
  const all = directionsOf(ids).filter((ends) => ends.some((id) => faulty.includes(id)))
  const first = random.pick(all)
  const chance = random.pick([0.2, 0.5])
  return all.filter((one) => one === first || random.chance(chance))
}

/** Blocks some of a node's directions with a random rule, and returns a function that undoes it. */
export function blockAround(cluster: SimCluster, node: SimNode, random: SimRandom): () => void {
  const ids = cluster.nodes.map(({ id }) => id)
  return block(cluster, someAround(random, ids, [node.id]), random.pick(RULES))
}

/** Returns a function that removes the rules. */
export function block(
  cluster: SimCluster,
  blocked: readonly Direction[],
  rule: FirewallRule,
): () => void {
  const { links } = cluster.sim
  const names = blocked.map(
    ([from, to]) => [cluster.node(from).name, cluster.node(to).name] as const,
  )
  for (const ends of names) links.block(...ends, rule)
  return () => {
    for (const ends of names) links.unblock(...ends)
  }
}
