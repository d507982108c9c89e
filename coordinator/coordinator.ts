/**
 * What a node needs to know of a kind of coordinator: the internal topic that holds its records,
 * and which events of the cluster it gets. The coordinator of a key (a group's id, a transactional
 * id) is where the partition of the key is led.
 */
import type { FindCoordinatorResponse } from '../kafka/api/10-find-coordinator.ts'
import type { Marker } from '../log/transactions.ts'
import { COORDINATOR_NOT_AVAILABLE, NONE } from '../wire/errors.ts'
import type { CoordinatorLog } from './log.ts'
import { partitionOf } from './runtime.ts'
import type { Phase } from './shard.ts'

export interface InternalTopic {
  readonly name: string
  /** The settings that say how it is made, by name. */
  readonly settings: {
    readonly partitions: string
    readonly replicas: string
    readonly segmentBytes: string
    /**
     * Where there are three replicas; else, and without this setting, see node/internal-topics.ts.
     */
    readonly minInsyncReplicas?: string
  }
  /** A group with many members is one record: larger ones than clients may send are allowed. */
  readonly maxMessageBytes: number
  /** Two keys of records may mean one thing: then this is the same for both. */
  keyOf(recordKey: Buffer): Buffer
}

export interface Coordinator {
  readonly topic: InternalTopic
  /** This node leads the partition of the topic from now on, in `log.leaderEpoch`. */
  onLeadership(partition: number, log: CoordinatorLog): void
  onResignation(partition: number): void
  /** Whether the state of the partition is loaded on this node. */
  phase(partition: number): Phase
  /**
   * A transaction that has written to the partition has ended. Resolves with 0 when its marker is
   * replicated.
   */
  endTransaction?(partition: number, marker: Marker): Promise<number>
  onTopicsDeleted?(topics: readonly { readonly name: string; readonly topicId: string }[]): void
  close(): void
}

/** The internal topic, as the metadata image has it. */
export interface CoordinatorPlaces {
  /** 0 while it does not exist. */
  partitionCount(): number
  /** Resolves when it exists, or can't be made now. */
  create(): Promise<void>
  /** Where the partition is led, as seen from the listener of a client. */
  leader(
    partition: number,
    listener: string,
  ): { readonly nodeId: number; readonly host: string; readonly port: number } | undefined
}

/** An entry for each key. The topic is made when the first asks for it. */
export async function findCoordinators(
  places: CoordinatorPlaces,
  keys: readonly string[],
  listener: string,
): Promise<FindCoordinatorResponse> {
  if (places.partitionCount() === 0) await places.create()
  const coordinators = keys.map((key) => find(places, key, listener))
  return { errorCode: NONE, errorMessage: null, nodeId: 0, host: '', port: 0, coordinators }
}

function find(places: CoordinatorPlaces, key: string, listener: string) {
  const partitionCount = places.partitionCount()
  const leader =
    partitionCount === 0 ? undefined : places.leader(partitionOf(key, partitionCount), listener)
  if (leader === undefined) {
    const errorMessage = 'Its coordinator has no leader now.'
    const errorCode = COORDINATOR_NOT_AVAILABLE
    return { key, nodeId: -1, host: '', port: -1, errorCode, errorMessage }
  }
  const { nodeId, host, port } = leader
  return { key, nodeId, host, port, errorCode: NONE, errorMessage: '' }
}
