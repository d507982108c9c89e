/** Decides whether an open transaction hangs (KIP-664), and aborts one that does. */
import { writeTxnMarkers } from '../../kafka/api/27-write-txn-markers.ts'
import type { Assigned } from '../consumer-protocol.ts'
import { isAmong } from '../group/membership.ts'
import { type AdminRequests, succeeded } from './requests.ts'

/** A transaction as the leader of one partition sees it. */
export interface OpenInPartition extends Assigned {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
}

/** A transaction as its coordinator sees it. */
export interface AtCoordinator {
  /** The current producer ID, and then the one before it if the epoch has overflowed. */
  readonly producerIds: readonly number[]
  readonly producerEpoch: number
  readonly state: string
  readonly partitions: readonly Assigned[]
}

/** In these states a coordinator will still write markers to the partitions that it lists. */
export const UNFINISHED_STATES = ['Ongoing', 'PrepareCommit', 'PrepareAbort', 'PrepareEpochFence']

/** Returns true if the coordinator will write a marker that ends the open transaction. */
export function willEnd(open: OpenInPartition, known: AtCoordinator): boolean {
  const at = known.producerIds.indexOf(open.producerId)
  // A partition rejects a marker with an older epoch than it has seen.
  if (at === -1 || (at === 0 && known.producerEpoch < open.producerEpoch)) return false
  return UNFINISHED_STATES.includes(known.state) && isAmong(known.partitions, open)
}

/** Makes one attempt. Throws KafkaError or ClientError. */
export async function writeAbortMarker(
  requests: AdminRequests,
  leaderId: number,
  open: OpenInPartition,
): Promise<void> {
  const { topic, partition, producerId, producerEpoch } = open
  const marker = {
    producerId,
    producerEpoch,
    // A higher epoch than the partition has seen would fence the producer's real coordinator.
    coordinatorEpoch: Math.max(0, open.coordinatorEpoch),
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  }
  const body = { markers: [marker] }
  const request = {
    to: { nodeId: leaderId },
    api: writeTxnMarkers,
    body,
    newestVersion: 1,
    isChange: true,
  }
  const { markers } = await requests.send(request)
  succeeded(
    markers[0]?.topics[0]?.partitions[0],
    `failed to write a marker to ${topic}-${partition}`,
  )
}
