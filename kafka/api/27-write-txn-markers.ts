/** The handler and required ACLs of WriteTxnMarkers. */
import {
  CLUSTER_AUTHORIZATION_FAILED,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  NOT_LEADER_OR_FOLLOWER,
} from '../../base/wire/errors.ts'
import {
  writeTxnMarkers as schema,
  type WriteTxnMarkersRequest,
  type WriteTxnMarkersResponse,
} from '../../base/wire/messages/27-write-txn-markers.ts'
import { defineApi } from './define.ts'

export const writeTxnMarkers = defineApi(schema, {
  requiredAcls: {
    whole: [{ to: 'clusterAction', on: 'cluster', or: [{ to: 'alter', on: 'cluster' }] }],
  },
  names: ({ markers }) => markers.map(({ producerId }) => `producer ${producerId}`),
  async handle(context, { markers }) {
    // Clients may only abort: only the coordinator knows whether a transaction committed.
    const aborts = markers.filter(({ transactionResult }) => !transactionResult)
    const written = await context.broker.transactions.writeMarkers({ markers: aborts })
    let next = 0
    return {
      markers: markers.map((marker) =>
        marker.transactionResult
          ? refused(marker, CLUSTER_AUTHORIZATION_FAILED)
          : withPartitionErrors(written.markers[next++]!),
      ),
    }
  },
  errorResponse: (_context, { markers }, { errorCode }) => ({
    markers: markers.map((marker) => refused(marker, errorCode)),
  }),
})

const COORDINATOR_ERRORS = [
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
]

/**
 * Markers for `__consumer_offsets` pass through the group coordinator. Kafka's admin client treats
 * coordinator errors as fatal, so they are mapped to NOT_LEADER_OR_FOLLOWER, which is retriable.
 */
function withPartitionErrors({ producerId, topics }: WriteTxnMarkersResponse['markers'][number]) {
  return {
    producerId,
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex, errorCode }) => ({
        partitionIndex,
        errorCode: COORDINATOR_ERRORS.includes(errorCode) ? NOT_LEADER_OR_FOLLOWER : errorCode,
      })),
    })),
  }
}

function refused(
  { producerId, topics }: WriteTxnMarkersRequest['markers'][number],
  errorCode: number,
) {
  return {
    producerId,
    topics: topics.map(({ name, partitionIndexes }) => ({
      name,
      partitions: partitionIndexes.map((partitionIndex) => {
        return { partitionIndex, errorCode }
      }),
    })),
  }
}
