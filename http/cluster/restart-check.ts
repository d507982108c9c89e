/** Answers "can I restart this node?" from the metadata and the state of the other nodes. */
import type { NodeSummary, RestartCheck } from '../api/cluster.ts'
import { minIsrOf } from './placement.ts'
import type { UserCluster } from './user-cluster.ts'
import { counted } from './wording.ts'

const LISTED_MAX = 100

type Affected = RestartCheck['affected'][number]

/** Every topic counts towards the verdict, but only those that the user may describe are listed. */
export function restartChecks(
  cluster: UserCluster,
  nodes: readonly NodeSummary[],
): Map<number, RestartCheck> {
  // A node that does not respond is still in the ISRs for a while, but cannot be relied on.
  const up = new Set(nodes.filter(({ state }) => state === 'up').map(({ id }) => id))
  const affected = new Map<number, Affected[]>(nodes.map(({ id }) => [id, []]))
  for (const { name: topic, partitions } of cluster.image.topics.values()) {
    const minIsr = minIsrOf(cluster, topic)
    for (const { index: partition, isr, replicas } of partitions) {
      const serving = isr.filter((id) => up.has(id))
      const left = serving.length - 1
      if (left >= Math.min(minIsr, replicas.length)) continue
      const effect = left === 0 ? 'offline' : 'under-min-isr'
      for (const id of serving) affected.get(id)!.push({ topic, partition, effect })
    }
  }
  const voters = nodes.filter(({ isVoter }) => isVoter)
  const votersLeft = voters.filter(({ id }) => up.has(id)).length - 1
  return new Map(
    nodes.map((node) => {
      const all = affected.get(node.id)!
      const losesQuorum = node.isVoter && up.has(node.id) && votersLeft <= voters.length / 2
      const reasons = risksOf(all)
      if (losesQuorum) {
        const remaining = `${votersLeft} of ${counted(voters.length, 'voter')}`
        reasons.push(`The metadata quorum would lose its majority: ${remaining} would remain.`)
      }
      const listed = all.filter(({ topic }) => {
        return cluster.permissions.allows('describe', 'topic', topic)
      })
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
  { id, state }: NodeSummary,
  risks: readonly string[],
): Pick<RestartCheck, 'verdict' | 'reasons'> {
  if (state === 'down') return { verdict: 'down', reasons: [`Node ${id} is down.`] }
  if (state === 'stopping') return { verdict: 'down', reasons: [`Node ${id} is shutting down.`] }
  if (state === 'unreachable') {
    const reason = `Node ${id} did not respond, so it is not known what still depends on it.`
    return { verdict: 'unsafe', reasons: [reason] }
  }
  if (risks.length > 0) return { verdict: 'unsafe', reasons: risks }
  const reason = 'Every partition keeps enough in-sync replicas, and the quorum keeps its majority.'
  return { verdict: 'safe', reasons: [reason] }
}
