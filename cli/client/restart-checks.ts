/** Applies the restart check to the state of a cluster, as a Kafka client sees it. */

import type { RestartCheck } from '../../http/api/cluster.ts'
import { type RestartCandidate, restartChecks } from '../../http/cluster/restart-check.ts'
import { readTopicSetting } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { brokersOf } from './brokers.ts'
import { healthOfNode, healthOfUnlistedNode } from './node-health.ts'
import { quorumOf } from './quorum.ts'

const MIN_ISR = 'min.insync.replicas'
const NAMED_MAX = 5

export interface Restarts {
  readonly leaderId: number
  readonly voterIds: readonly number[]
  /** The result for each node that is registered or is a voter. */
  readonly checks: ReadonlyMap<number, RestartCheck>
}

/** The user must be allowed to describe every topic. Throws if the quorum has no leader. */
export async function restartsOf(cluster: Cluster): Promise<Restarts> {
  const { leaderId, currentVoters } = await quorumOf(cluster)
  const voterIds = currentVoters.map(({ replicaId }) => replicaId)
  const minIsrs = await minIsrsOf(cluster)
  // What changes quickly is read last.
  const { brokers, unlistedNodes } = await brokersOf(cluster)
  const healths = await Promise.all(brokers.map((broker) => healthOfNode(cluster, broker)))
  const { topics } = await cluster.metadata([...minIsrs.keys()])
  const states = new Map<number, RestartCandidate['state']>(voterIds.map((id) => [id, 'down']))
  for (const { node, status } of [...healths, ...unlistedNodes.map(healthOfUnlistedNode)]) {
    const isFenced = brokers.find(({ brokerId }) => brokerId === node)?.isFenced ?? true
    states.set(node, status !== 'unreachable' ? 'up' : isFenced ? 'down' : 'unreachable')
  }
  const checks = restartChecks(
    [...states].map(([id, state]) => ({ id, state, isVoter: voterIds.includes(id) })),
    topics.map(({ name, partitions }) => ({
      name: name!,
      minIsr: minIsrs.get(name!)!,
      partitions: partitions.map(({ partitionIndex, isrNodes, replicaNodes }) => {
        return { index: partitionIndex, isr: [...isrNodes], replicas: [...replicaNodes] }
      }),
    })),
  )
  return { leaderId, voterIds, checks }
}

async function minIsrsOf(cluster: Cluster): Promise<Map<string, number>> {
  const { topics } = await cluster.metadata(null)
  const names = topics.map(({ name }) => name!)
  const values = await readTopicSetting(remoteRequests(cluster), names, MIN_ISR)
  return new Map([...values].map(([topic, value]) => [topic, Number(value)]))
}

/** Explains why a node must keep running. Returns undefined if it can be restarted. */
export function riskOf({ checks }: Restarts, nodeId: number): string | undefined {
  const check = checks.get(nodeId)
  if (check?.verdict === 'down' && check.losesQuorum) return 'The metadata quorum needs its vote.'
  if (check?.verdict !== 'unsafe') return undefined
  const topics = [...new Set(check.affected.map(({ topic }) => topic))]
  const named = topics.length > NAMED_MAX ? [...topics.slice(0, NAMED_MAX), '...'] : topics
  return [...check.reasons, ...(named.length > 0 ? [`Topics: ${named.join(', ')}.`] : [])].join(' ')
}
