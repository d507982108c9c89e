/** Reports leaders, replicas and the controller to a client, as seen from its listener. */
import { LEADER_NOT_AVAILABLE, LISTENER_NOT_FOUND, NONE } from '../../base/wire/errors.ts'
import type { ClusterPort, PartitionDescription } from '../control.ts'
import type { HandlerContext } from './define.ts'

/** A snapshot of a listener's brokers: maps each node ID to whether it is alive (not fenced). */
export type Liveness = ReadonlyMap<number, boolean>

export function livenessOf(cluster: ClusterPort, listener: string): Liveness {
  return new Map(cluster.brokers(listener).map(({ nodeId, isFenced }) => [nodeId, !isFenced]))
}

/**
 * Returns a reachable broker to report as the controller: the one that the cluster names, or else
 * this one, or else any live one, or -1 if there is none. A broker is reported even while there is
 * no controller, because some clients (KafkaJS) give up on -1, whereas the broker waits for the
 * next controller. A node that is cut off reports another one, from beyond the cut if it can.
 */
export function reportedController(cluster: ClusterPort, alive: Liveness): number {
  if (cluster.contact?.() === 'cut-off') {
    const others = [...alive.keys()].filter((id) => alive.get(id) && id !== cluster.nodeId)
    const other = others.find((id) => cluster.isUnreachable?.(id)) ?? others[0]
    if (other !== undefined) return other
  }
  if (alive.get(cluster.controllerId) === true) return cluster.controllerId
  // A controller that has just died is not fenced yet, and librdkafka would keep waiting for it.
  if (alive.get(cluster.nodeId) === true) return cluster.nodeId
  for (const [nodeId, isAlive] of alive) if (isAlive) return nodeId
  return -1
}

/**
 * Called for each response that depends on this node's contact with the controller. Commands need
 * the metadata of a node that is cut off, but for any other purpose a client should leave it.
 */
export function noteIfOutdated({ broker, connection }: HandlerContext, isMetadata = false): void {
  const contact = broker.cluster.contact?.() ?? 'current'
  if (contact !== 'current') connection?.noteOutdated?.(contact === 'cut-off' && !isMetadata)
}

/** Returns the replicas that are offline or on nodes that this client cannot reach. */
export function reportedOfflineReplicas(
  { replicas, offlineReplicas }: PartitionDescription,
  alive: Liveness,
): readonly number[] {
  return replicas.filter((id) => alive.get(id) !== true || offlineReplicas.includes(id))
}

export interface ReportedLeader {
  readonly errorCode: number
  /** -1 if there is an error. */
  readonly leaderId: number
}

/** A leader that this client cannot reach is reported as no leader. */
export function reportedLeader(
  { leaderId }: PartitionDescription,
  alive: Liveness,
): ReportedLeader {
  if (alive.get(leaderId) === true) return { errorCode: NONE, leaderId }
  const isHidden = leaderId >= 0 && !alive.has(leaderId)
  return { errorCode: isHidden ? LISTENER_NOT_FOUND : LEADER_NOT_AVAILABLE, leaderId: -1 }
}
