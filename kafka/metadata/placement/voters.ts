/** Chooses the voters of the metadata quorum by the rack rule, like the replicas of a partition. */
import { Layout, type PlacementNode } from './layout.ts'

export interface VoterGoal {
  /** The voters that stay, unless `mayExchange` finds better ones. */
  readonly voters: readonly number[]
  readonly count: number
  /** Nodes that are chosen first among equally safe ones. */
  readonly preferred?: readonly number[]
  readonly mayExchange?: boolean
}

/** Returns the sorted voters, which are fewer than `count` if too few nodes are running. */
export function planVoters(nodes: readonly PlacementNode[], goal: VoterGoal): number[] {
  const { voters, count, preferred = [], mayExchange = false } = goal
  const layout = new Layout(nodes)
  const isKnown = (id: number) => nodes.some((node) => node.id === id)
  const unregistered = voters.filter((id) => !isKnown(id))
  const quorum = layout.load(layout.newTopic(), voters.filter(isKnown), 0)
  const bestOf = (candidates: readonly number[], except?: number): number | undefined => {
    const rank = (node: number) =>
      2 * layout.crowding(quorum, node, except) + Number(!preferred.includes(nodes[node]!.id))
    return candidates
      .filter((node) => !quorum.replicas.includes(node))
      .sort((one, other) => rank(one) - rank(other) || nodes[one]!.id - nodes[other]!.id)[0]
  }
  const running = layout.nodesIn('available', 'dedicated')
  while (quorum.replicas.length + unregistered.length < count) {
    const node = bestOf(running)
    if (node === undefined) break
    layout.addReplica(quorum, node)
  }
  for (const from of mayExchange ? quorum.replicas.toReversed() : []) {
    // An operator who runs dedicated controllers does not want a broker to vote instead.
    const isDedicated = nodes[from]!.state === 'dedicated'
    const to = bestOf(isDedicated ? layout.nodesIn('dedicated') : running, from)
    if (to === undefined) continue
    const isSafer = layout.crowding(quorum, to, from) < layout.crowding(quorum, from, from)
    if (isSafer) layout.moveReplica(quorum, from, to)
  }
  return [...unregistered, ...layout.idsOf(quorum.replicas)].sort((a, b) => a - b)
}
