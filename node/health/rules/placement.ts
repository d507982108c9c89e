/**
 * Warns about a cluster that works, but is less safe or less even than its nodes allow. Only one
 * node reports these warnings, because they describe the whole cluster.
 */

import { commandOf } from '../../../base/shell-command.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { placementNodes } from '../../../kafka/metadata/placement/cluster-layout.ts'
import type { PlacementNode } from '../../../kafka/metadata/placement/layout.ts'
import { planVoters } from '../../../kafka/metadata/placement/voters.ts'
import { hasReplicas } from '../../../kafka/metadata/rebalance/decisions.ts'
import type { ClusterPlan, PlanningContext } from '../../../kafka/metadata/rebalance/planning.ts'
import { storedPlan } from '../../../kafka/metadata/rebalance/stored-plan.ts'
import type { Warning } from '../findings/finding.ts'
import { describeTopic } from '../findings/visibility.ts'
import type { FragileTopic } from '../samples/metadata.ts'

/** The smallest quorum that survives a failure. */
const VOTERS_MIN = 3
/** A node is uneven if a rebalance would change its count by this share, and by this number. */
const UNEVEN_SHARE = 0.2
const UNEVEN_COUNT = 3
const LISTED_MAX = 5

export interface PlacementFacts {
  readonly context: PlanningContext
  readonly voterIds: readonly number[]
  readonly fragile: readonly FragileTopic[]
  /** What a rebalance would do. Only this fact can lag behind the metadata. */
  readonly plan: ClusterPlan
}

export function placementWarnings({ context, voterIds, fragile, plan }: PlacementFacts): Warning[] {
  const { image, settings } = context
  const nodes = placementNodes(image, settings)
  return [
    ...voterWarnings(nodes, voterIds),
    ...crowdedVoterWarnings(nodes, [...voterIds]),
    ...replicationWarnings(context, nodes, fragile),
    ...unevenWarnings(plan, settings.boolean('auto.leader.rebalance.enable')),
    ...(storedPlan(image) === undefined ? leavingWarnings(image, nodes, voterIds) : []),
  ]
}

function voterWarnings(nodes: readonly PlacementNode[], voterIds: readonly number[]): Warning[] {
  const staying = nodes.filter(({ state }) => state !== 'leaving').map(({ id }) => id)
  if (voterIds.length >= VOTERS_MIN || staying.length < VOTERS_MIN) return []
  const added = staying
    .filter((id) => !voterIds.includes(id))
    .slice(0, VOTERS_MIN - voterIds.length)
  return [
    {
      kind: 'single-point-of-failure',
      resource: 'quorum',
      evidence:
        `The cluster has ${staying.length} nodes, but only ${voterIds.length} can vote ` +
        `(${voterIds.join(', ')}), so it stops if a voter fails.`,
      action: `Run \`${commandOf('odradek node add', added)}\`.`,
    },
  ]
}

/** Warns if the quorum depends on one rack or host, and a rebalance would spread the voters. */
function crowdedVoterWarnings(nodes: readonly PlacementNode[], voters: number[]): Warning[] {
  const planned = planVoters(nodes, { voters, count: voters.length, mayExchange: true })
  if (voters.length < VOTERS_MIN || planned.every((id) => voters.includes(id))) return []
  const hasRacks = nodes.some(({ rack }) => rack !== nodes[0]!.rack)
  const placeOf = ({ rack, host }: PlacementNode) => (hasRacks ? `rack ${rack}` : `host ${host}`)
  const voting = nodes.filter(({ id }) => voters.includes(id))
  return [...Map.groupBy(voting, placeOf)]
    .filter(([, members]) => 2 * members.length >= voters.length)
    .slice(0, 1)
    .map(([place, members]) => ({
      kind: 'single-point-of-failure',
      resource: 'quorum',
      evidence:
        `The voters ${members.map(({ id }) => id).join(', ')} share ${place}, so the cluster ` +
        'stops if it fails.',
      action: 'Run `odradek cluster rebalance`.',
    }))
}

/** Reports the topics for which no node is safe to restart, even while all replicas are in sync. */
function replicationWarnings(
  { internalReplicas }: PlanningContext,
  nodes: readonly PlacementNode[],
  fragile: readonly FragileTopic[],
): Warning[] {
  const brokerCount = nodes.filter(({ state }) => state === 'available' || state === 'down').length
  if (brokerCount < 2) return []
  return [true, false].flatMap((isInternal): Warning[] => {
    // Internal topics raise an alert, which is pointless while the cluster is too small to comply.
    const topics = fragile.filter(
      ({ name, minIsr }) =>
        isInternalTopic(name) === isInternal &&
        (!isInternal || brokerCount > minIsr || brokerCount >= VOTERS_MIN),
    )
    if (topics.length === 0) return []
    const neededBy = ({ minIsr }: FragileTopic) => Math.min(minIsr + 1, brokerCount)
    const short = topics.filter((topic) => topic.replicationFactor < neededBy(topic))
    const needed = short.reduce((most, topic) => Math.max(most, neededBy(topic)), 0)
    const isConfigured = short.every((one) => (internalReplicas(one.name) ?? 0) >= neededBy(one))
    const option = isConfigured ? [] : ['--replication-factor', needed]
    const actions = [
      short.length > 0 && `Run \`${commandOf('odradek cluster rebalance', [], option)}\`.`,
      topics.some(({ minIsr }) => minIsr >= brokerCount) &&
        `Lower min.insync.replicas to less than the ${brokerCount} nodes, or add a node.`,
    ]
    const isSingle = !isInternal && topics.some((topic) => topic.replicationFactor === 1)
    const risk = isSingle ? 'records' : 'availability'
    const ending = isSingle ? ' Topics with one replica lose their records if one disk fails.' : ''
    const consequence = isInternal
      ? 'groups or transactions stop'
      : 'some of their partitions accept no writes'
    return [
      {
        kind: isInternal ? 'single-point-of-failure' : 'too-few-replicas',
        resource: isInternal ? 'internal-topics' : 'topics',
        evidence:
          `These topics need all of their replicas, so ${consequence} if one node fails: ` +
          `${listOf(topics.map(({ name }) => name).sort())}.${ending}`,
        risk,
        evidenceNeeds: isInternal ? [] : topics.map(({ name }) => describeTopic(name)),
        action: actions.filter(Boolean).join(' '),
      },
    ]
  })
}

/** The planner decides what is even, so a rebalance always resolves the warning. */
function unevenWarnings(
  { nodes, moves, crowdedCount }: ClusterPlan,
  leadersReturn: boolean,
): Warning[] {
  // A restarted node gets its leaders back by itself, so only new preferred leaders are a change.
  const gainOf = (id: number) =>
    moves.reduce((sum, { from, to }) => sum + Number(to[0] === id) - Number(from[0] === id), 0)
  const facts = (['replicas', 'leaders'] as const).flatMap((name) => {
    const isUneven = nodes.some(({ nodeId, before, after }) => {
      const change = Math.abs(
        name === 'leaders' && leadersReturn ? gainOf(nodeId) : before[name] - after[name],
      )
      return change >= UNEVEN_COUNT && change >= UNEVEN_SHARE * after[name]
    })
    if (!isUneven) return []
    const sorted = nodes.toSorted((one, other) => other.before[name] - one.before[name])
    const [most, fewest] = [
      sorted[0]!,
      sorted.findLast(({ after }) => after[name] > 0) ?? sorted[0]!,
    ]
    const verb = name === 'leaders' ? 'leads' : 'holds'
    return (
      `Node ${most.nodeId} ${verb} ${most.before[name]} partitions, and node ${fewest.nodeId} ` +
      `${verb} ${fewest.before[name]}.`
    )
  })
  if (crowdedCount > 0) {
    facts.push(`${crowdedCount} partitions have replicas that share a rack or host needlessly.`)
  }
  if (facts.length === 0) return []
  const action = 'Run `odradek cluster rebalance`.'
  return [{ kind: 'uneven-placement', resource: 'cluster', evidence: facts.join(' '), action }]
}

function leavingWarnings(
  image: MetadataImage,
  nodes: readonly PlacementNode[],
  voterIds: readonly number[],
): Warning[] {
  return nodes
    .filter(({ state }) => state === 'leaving')
    .map(({ id }) => {
      const isNeeded = voterIds.includes(id) || hasReplicas(image, id)
      const next = isNeeded
        ? `Run \`${commandOf('odradek node remove', [id])}\` again`
        : 'Stop the node'
      return {
        kind: 'node-leaving',
        resource: `node-${id}`,
        evidence: `Node ${id} is being removed, and receives no replicas.`,
        action: `${next}, or run \`${commandOf('odradek node add', [id])}\` to keep it.`,
      }
    })
}

export function listOf(names: readonly string[]): string {
  const more = names.length > LISTED_MAX ? ` and ${names.length - LISTED_MAX} more` : ''
  return `${names.slice(0, LISTED_MAX).join(', ')}${more}`
}
