/** Defaults for the dependencies of a replica that most tests do not care about. */
import type { Replica, ReplicaDeps } from '../role.ts'

/** Describes a node with current metadata and an endless lease, which knows no other brokers. */
export function defaultDeps(replicaOf: (index: number) => Replica) {
  return {
    hasCrashed: false,
    leaseUntilMs: () => Number.POSITIVE_INFINITY,
    leaseMs: () => 0,
    isServing: () => false,
    isDemoted: () => false,
    rackOf: () => undefined,
    brokerIds: () => [],
    currentLeaderEpoch: (_topicId, index) => replicaOf(index).leaderEpoch,
  } satisfies Partial<ReplicaDeps>
}
