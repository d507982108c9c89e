/**
 * Warns about a cluster that works, but is less safe or less even than its nodes allow. Only the
 * active controller reports these warnings, because they describe the whole cluster.
 */

import type { Clock } from '../../../base/clock.ts'
import { groupBy } from '../../../base/group-by.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { Slices } from '../../../base/slices.ts'
import { replicationFactorOf, SINGLE_REPLICA_RISK } from '../../../base/wire/replication-factor.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { ClusterRules } from '../../../kafka/metadata/partitions/cluster-rules.ts'
import { placementNodes } from '../../../kafka/metadata/placement/cluster-layout.ts'
import type { PlacementNode } from '../../../kafka/metadata/placement/layout.ts'
import type { Steps } from '../../../kafka/metadata/placement/spread.ts'
import { planVoters } from '../../../kafka/metadata/placement/voters.ts'
import type { MetadataQuorum } from '../../../kafka/metadata/quorum/quorum.ts'
import { hasReplicas } from '../../../kafka/metadata/rebalance/decisions.ts'
import {
  type ClusterPlan,
  NO_PLAN,
  type PlanningContext,
  planCluster,
} from '../../../kafka/metadata/rebalance/planning.ts'
import { storedPlan } from '../../../kafka/metadata/rebalance/stored-plan.ts'
import type { Warning } from '../findings/finding.ts'
import { describeTopic } from '../findings/visibility.ts'

/** The smallest quorum that survives a failure. */
const VOTERS_MIN = 3
/** A node is uneven if a rebalance would change its count by this share, and by this number. */
const UNEVEN_SHARE = 0.2
const UNEVEN_COUNT = 3
/** How long a review may hold the event loop. It continues at the next call. */
const TURN_MS = 10
/** A large cluster is reviewed less often, so that reviews take a constant share of the time. */
const PAUSE_MS_PER_PARTITION = 2
const SMALL_CLUSTER_PARTITIONS = 500
const LISTED_MAX = 5

export interface PlacementReviewDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly quorum: Pick<MetadataQuorum, 'image' | 'leaderId' | 'voters'>
  context(): PlanningContext
}

export class PlacementReview {
  readonly #deps: PlacementReviewDeps
  /** The warnings about replication factors, and the image that they describe. */
  #replication: { readonly image: MetadataImage; readonly warnings: Warning[] } | undefined
  /** The result of the last complete review. */
  #plan = NO_PLAN
  #steps: Steps<ClusterPlan> | undefined
  /** The image that the last review began with. */
  #reviewed: MetadataImage | undefined
  #nextReviewMs = 0

  constructor(deps: PlacementReviewDeps) {
    this.#deps = deps
  }

  /** Only the warning about an uneven cluster can lag behind the metadata. */
  warnings(): readonly Warning[] {
    const { nodeId, quorum } = this.#deps
    const isController = quorum.leaderId === nodeId
    const isRebalancing = storedPlan(quorum.image) !== undefined
    if (isController && !isRebalancing) this.#continueReview()
    else {
      this.#plan = NO_PLAN
      this.#steps = undefined
      this.#reviewed = undefined
    }
    if (!isController) return []
    const context = this.#deps.context()
    const { image } = context
    const nodes = placementNodes(image, context.settings)
    if (this.#replication?.image !== image) {
      this.#replication = { image, warnings: replicationWarnings(context, nodes) }
    }
    const voterIds = quorum.voters.map((voter) => voter.nodeId)
    return [
      ...voterWarnings(nodes, voterIds),
      ...crowdedVoterWarnings(nodes, voterIds),
      ...this.#replication.warnings,
      ...unevenWarnings(this.#plan, context.settings.boolean('auto.leader.rebalance.enable')),
      ...(isRebalancing ? [] : leavingWarnings(image, nodes, voterIds)),
    ]
  }

  /** A review plans a rebalance without sizes, and may take several calls in a large cluster. */
  #continueReview(): void {
    const { clock, quorum, context } = this.#deps
    const isDue = quorum.image !== this.#reviewed && clock.monotonicMs() >= this.#nextReviewMs
    if (this.#steps === undefined && isDue) {
      this.#reviewed = quorum.image
      const nodes = { leavingNodes: [], joiningNodes: [] }
      const request = { ...nodes, goal: 'rebalance', replicationFactor: 0, sizes: [], disks: [] }
      this.#steps = planCluster(context(), request)
    }
    const slice = new Slices(clock, TURN_MS)
    while (this.#steps !== undefined && !slice.isOver()) {
      const step = this.#steps.next()
      if (step.done !== true) continue
      this.#plan = step.value
      this.#steps = undefined
      const excess = Math.max(0, quorum.image.partitionCount - SMALL_CLUSTER_PARTITIONS)
      this.#nextReviewMs = clock.monotonicMs() + excess * PAUSE_MS_PER_PARTITION
    }
  }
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
  return [...groupBy(voting, placeOf)]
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

/** Finds the topics that accept no writes after one failure, although more replicas would. */
function replicationWarnings(
  { image, settings, internalReplicas }: PlanningContext,
  nodes: readonly PlacementNode[],
): Warning[] {
  const brokerCount = nodes.filter(({ state }) => state === 'available' || state === 'down').length
  const rules = new ClusterRules(image, settings)
  const weak: { name: string; needed: number; isSingle: boolean }[] = []
  for (const { name, partitions } of image.topics.values()) {
    const needed = rules.of(name).minInsyncReplicas + 1
    const hasFewer = (count: number) => partitions.some((one) => replicationFactorOf(one) < count)
    const isSingle = !isInternalTopic(name) && brokerCount > 1 && hasFewer(2)
    if (isSingle || (needed <= brokerCount && hasFewer(needed))) {
      weak.push({ name, needed: Math.min(needed, brokerCount), isSingle })
    }
  }
  return [true, false].flatMap((isInternal): Warning[] => {
    const topics = weak.filter(({ name }) => isInternalTopic(name) === isInternal)
    if (topics.length === 0) return []
    const needed = topics.reduce((most, topic) => Math.max(most, topic.needed), 0)
    const isConfigured = topics.every((one) => (internalReplicas(one.name) ?? 0) >= one.needed)
    const option = isConfigured ? [] : ['--replication-factor', needed]
    const risk = topics.some(({ isSingle }) => isSingle) ? 'records' : 'availability'
    const ending = risk === 'records' ? ` ${SINGLE_REPLICA_RISK}` : ''
    const consequence = isInternal
      ? 'groups or transactions stop'
      : 'some of their partitions accept no writes'
    return [
      {
        kind: isInternal ? 'single-point-of-failure' : 'too-few-replicas',
        resource: isInternal ? 'internal-topics' : 'topics',
        evidence:
          `These topics have too few replicas, so ${consequence} if one node fails: ` +
          `${listOf(topics.map(({ name }) => name).sort())}.${ending}`,
        risk,
        evidenceNeeds: isInternal ? [] : topics.map(({ name }) => describeTopic(name)),
        action: `Run \`${commandOf('odradek cluster rebalance', [], option)}\`.`,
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
