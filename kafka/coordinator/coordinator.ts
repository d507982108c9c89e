/**
 * The interface between a node and each type of coordinator: the internal topic that holds its
 * records, and the cluster events that it receives. The coordinator for a key (a group ID or a
 * transactional ID) runs on the leader of that key's partition.
 */

import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { COORDINATOR_NOT_AVAILABLE, NONE } from '../../base/wire/errors.ts'
import type { FindCoordinatorResponse } from '../../base/wire/messages/10-find-coordinator.ts'
import type { Marker } from '../../storage/log/producers/transaction-index.ts'
import type { CoordinatorLog } from './log.ts'
import type { Phase } from './shard.ts'

export interface InternalTopic {
  readonly name: string
  /** The names of the settings with which the topic is created. */
  readonly settings: {
    /** Without this setting, the topic has one partition. */
    readonly partitions?: string
    readonly replicas: string
    readonly segmentBytes: string
    /**
     * This setting applies only if the topic has at least three replicas; see
     * node/coordination/internal-topics.ts.
     */
    readonly minInsyncReplicas?: string
  }
  /** Higher than the limit for clients, because a large group is stored as a single record. */
  readonly maxMessageBytes: number
  /** If true, the topic is not compacted, and its coordinator deletes old records itself. */
  readonly isPruned?: boolean
  /** If true, a load always reads the log, because few of its records supersede others. */
  readonly hasNoTable?: boolean
  /** Further settings with which the topic is created. */
  readonly configs?: readonly { readonly name: string; readonly value: string }[]
  /** Normalizes a record key, so that different encodings of the same key compare equal. */
  keyOf(recordKey: Buffer): Buffer
}

export interface Coordinator {
  readonly topic: InternalTopic
  /** Called when this node becomes the partition's leader in `log.leaderEpoch`. */
  onLeadership(partition: number, log: CoordinatorLog): void
  onResignation(partition: number): void
  /** Whether the state of the partition is loaded on this node. */
  phase(partition: number): Phase
  /**
   * Writes the marker of a transaction that wrote to the partition. Resolves with 0 once the marker
   * is replicated.
   */
  endTransaction?(partition: number, marker: Marker): Promise<number>
  onTopicsDeleted?(topics: readonly { readonly name: string; readonly topicId: string }[]): void
  close(): void
}

/** Looks up the internal topic in the metadata image. */
export interface CoordinatorTopic {
  /** Returns 0 if the topic does not exist. */
  partitionCount(): number
  /** Resolves once the topic exists, or if it cannot be created at present. */
  create(): Promise<void>
  /** Returns the partition leader's endpoint for the client's listener. */
  leader(
    partition: number,
    listener: string,
  ): { readonly nodeId: number; readonly host: string; readonly port: number } | undefined
}

/** Returns the coordinator of each key. The first request creates the internal topic. */
export async function findCoordinators(
  stateTopic: CoordinatorTopic,
  keys: readonly string[],
  listener: string,
): Promise<FindCoordinatorResponse> {
  if (stateTopic.partitionCount() === 0) await stateTopic.create()
  const coordinators = keys.map((key) => find(stateTopic, key, listener))
  return { errorCode: NONE, errorMessage: null, nodeId: 0, host: '', port: 0, coordinators }
}

function find(stateTopic: CoordinatorTopic, key: string, listener: string) {
  const partitionCount = stateTopic.partitionCount()
  const leader =
    partitionCount === 0 ? undefined : stateTopic.leader(partitionOf(key, partitionCount), listener)
  if (leader === undefined) {
    const errorMessage = 'The coordinator is not available.'
    const errorCode = COORDINATOR_NOT_AVAILABLE
    return { key, nodeId: -1, host: '', port: -1, errorCode, errorMessage }
  }
  const { nodeId, host, port } = leader
  return { key, nodeId, host, port, errorCode: NONE, errorMessage: '' }
}
