/**
 * Decides whether a node can be restarted, from the metadata and the state of the other nodes. The
 * console, `odradek service install` and the Kubernetes operator all use this rule.
 */

import { counted } from '../../base/units.ts'
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import { requiredIsr } from '../../kafka/metadata/partitions/partition-change.ts'
import type { NodeSummary, RestartCheck } from '../api/cluster.ts'

const LISTED_MAX = 100

type Affected = RestartCheck['affected'][number]

export type RestartCandidate = Pick<NodeSummary, 'id' | 'state' | 'isVoter'> & {
  readonly status?: string | null
}

export interface TopicState {
  readonly name: string
  readonly minIsr: number
  readonly partitions: readonly (Pick<PartitionImage, 'index' | 'isr' | 'replicas'> &
    Partial<Pick<PartitionImage, 'addingReplicas'>>)[]
}

/** Every topic counts towards the verdict, but only those for which `isListed` holds are named. */
export function restartChecks(
  nodes: readonly RestartCandidate[],
  topics: readonly TopicState[],
  isListed: (topic: string) => boolean = () => true,
): Map<number, RestartCheck> {
  // A node that does not respond is still in the ISRs for a while, but cannot be relied on.
  const up = new Set(nodes.filter(({ state }) => state === 'up').map(({ id }) => id))
  const affected = new Map<number, Affected[]>(nodes.map(({ id }) => [id, []]))
  for (const { name: topic, minIsr, partitions } of topics) {
    for (const { index: partition, isr, replicas, addingReplicas = [] } of partitions) {
      const serving = isr.filter((id) => up.has(id))
      const left = serving.length - 1
      if (left >= requiredIsr(minIsr, { replicas, addingReplicas })) continue
      const effect = left === 0 ? 'offline' : 'under-min-isr'
      for (const id of serving) affected.get(id)!.push({ topic, partition, effect })
    }
  }
  const voters = nodes.filter(({ isVoter }) => isVoter)
  return new Map(
    nodes.map((node) => {
      const all = affected.get(node.id)!
      // A node that is starting counts as down, but it already votes.
      const votersLeft = voters.filter(({ id }) => id !== node.id && up.has(id)).length
      const losesQuorum = node.isVoter && votersLeft <= voters.length / 2
      const reasons = risksOf(all)
      if (losesQuorum) {
        const remaining = `${votersLeft} of ${counted(voters.length, 'voter')}`
        reasons.push(`The metadata quorum would lose its majority: ${remaining} would remain.`)
      }
      const listed = all.filter(({ topic }) => isListed(topic))
      const check: RestartCheck = {
        ...verdictOf(node, reasons),
        losesQuorum,
        affectedCount: all.length,
        affected: listed.slice(0, LISTED_MAX),
      }
      return [node.id, check]
    }),
  )
}

function risksOf(affected: readonly Affected[]): string[] {
  const offline = affected.filter(({ effect }) => effect === 'offline').length
  const unwritable = affected.length - offline
  const risks: string[] = []
  if (offline > 0) {
    risks.push(`${counted(offline, 'partition')} would go offline, with no other in-sync replica.`)
  }
  if (unwritable > 0) {
    risks.push(
      `${counted(unwritable, 'partition')} would fall below min.insync.replicas and reject ` +
        'writes with acks=all.',
    )
  }
  return risks
}

function verdictOf(
  { id, state, status }: RestartCandidate,
  risks: readonly string[],
): Pick<RestartCheck, 'verdict' | 'reasons'> {
  if (state === 'down') return { verdict: 'down', reasons: [`Node ${id} is ${status ?? 'down'}.`] }
  if (state === 'stopping') return { verdict: 'down', reasons: [`Node ${id} is shutting down.`] }
  if (state === 'unreachable') {
    const reason = `Node ${id} did not respond, so it is not known what still depends on it.`
    return { verdict: 'unsafe', reasons: [reason] }
  }
  if (risks.length > 0) return { verdict: 'unsafe', reasons: risks }
  const reason = 'Every partition keeps enough in-sync replicas, and the quorum keeps its majority.'
  return { verdict: 'safe', reasons: [reason] }
}
