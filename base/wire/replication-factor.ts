/** Counts the replicas of a partition as Kafka does, in nodes and in clients alike. */

export interface ReplicaSets {
  readonly replicas: readonly number[]
  readonly addingReplicas: readonly number[]
}

/** The number of replicas, not counting those that a reassignment is adding. */
export function replicationFactorOf({ replicas, addingReplicas }: ReplicaSets): number {
  return Math.max(1, replicas.length - addingReplicas.length)
}

export function isUnderReplicated(
  partition: ReplicaSets & { readonly isr: readonly number[] },
): boolean {
  return partition.isr.length < replicationFactorOf(partition)
}
