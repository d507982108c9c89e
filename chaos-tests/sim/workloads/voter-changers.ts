/** A client that removes voters from the metadata quorum and adds them back (KIP-853). */

import { describeQuorum } from '../../../base/wire/messages/55-describe-quorum.ts'
import { addRaftVoter } from '../../../base/wire/messages/80-add-raft-voter.ts'
import { removeRaftVoter } from '../../../base/wire/messages/81-remove-raft-voter.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import type { ClientContext } from './client-context.ts'

export interface ElectorSpec {
  readonly kind: 'elector'
  /** Minimum number of voters to keep, so that the quorum survives the loss of a disk. */
  readonly votersMin: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

export async function runElector(context: ClientContext, spec: ElectorSpec): Promise<void> {
  const { recorder } = context
  const cluster = context.connect(spec.timeoutMs)
  // Stop when the faults end, so that the cluster can settle.
  while (!context.isOver && !context.isHealed) {
    try {
      const { name, target } = await change(cluster, context, spec)
      recorder.add({ op: 'fault', name, target, atMs: recorder.nowMs, forMs: 0 })
    } catch {
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

/** Removes or adds one voter, and returns a description for the history. */
async function change(
  cluster: Cluster,
  { random }: ClientContext,
  { votersMin, timeoutMs }: ElectorSpec,
): Promise<{ name: string; target: string }> {
  const { currentVoters, observers } = await quorumOf(cluster)
  if (currentVoters.length > votersMin && (observers.length === 0 || random.chance(0.5))) {
    const voter = random.pick(currentVoters)
    await removeVoter(cluster, voter, timeoutMs)
    return { name: 'remove-voter', target: `n${voter.replicaId}` }
  }
  const observer = random.pick(observers)
  await addVoter(cluster, observer, { timeoutMs, ackWhenCommitted: random.chance(0.8) })
  return { name: 'add-voter', target: `n${observer.replicaId}` }
}

/** A voter or an observer of the metadata quorum. */
interface QuorumReplica {
  readonly replicaId: number
  readonly replicaDirectoryId?: string
}

interface Quorum {
  readonly currentVoters: readonly QuorumReplica[]
  readonly observers: readonly QuorumReplica[]
}

/** Fetches the controller's view of the quorum. Throws a KafkaError on failure. */
export async function quorumOf(cluster: Cluster): Promise<Quorum> {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const description = await cluster.request(undefined, describeQuorum, { topics })
  const quorum = description.topics[0]?.partitions[0]
  check(quorum?.errorCode ?? description.errorCode, 'quorum')
  return quorum!
}

/** Throws KafkaError. */
export async function removeVoter(
  cluster: Cluster,
  { replicaId: voterId, replicaDirectoryId }: QuorumReplica,
  timeoutMs: number,
): Promise<void> {
  const controller = await cluster.controller()
  const request = { clusterId: null, voterId, voterDirectoryId: replicaDirectoryId! }
  const response = await controller.request(removeRaftVoter, request, timeoutMs)
  check(response.errorCode, response.errorMessage ?? 'remove')
}

/** Throws KafkaError. */
export async function addVoter(
  cluster: Cluster,
  { replicaId: voterId, replicaDirectoryId }: QuorumReplica,
  how: { readonly timeoutMs: number; readonly ackWhenCommitted: boolean },
): Promise<void> {
  const controller = await cluster.controller()
  const voter = { voterId, voterDirectoryId: replicaDirectoryId!, listeners: [] }
  const request = { clusterId: null, ...voter, ...how }
  const response = await controller.request(addRaftVoter, request, how.timeoutMs)
  check(response.errorCode, response.errorMessage ?? 'add')
}
