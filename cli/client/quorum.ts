/** Queries the state of the metadata quorum. */

import { type Cluster, check } from '../../client/cluster.ts'
import { describeQuorum } from '../../kafka/api/55-describe-quorum.ts'

const METADATA_TOPIC = '__cluster_metadata'

/** Describes the leader, voters and observers of the metadata quorum, as seen by its leader. */
export async function quorumOf(cluster: Cluster) {
  const controller = await cluster.controller()
  const response = await controller.request(
    describeQuorum,
    { topics: [{ topicName: METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }] },
    cluster.options.timeoutMs,
  )
  check(response.errorCode, response.errorMessage ?? 'quorum')
  const state = response.topics[0]?.partitions[0]
  check(state?.errorCode ?? -1, state?.errorMessage ?? METADATA_TOPIC)
  return state!
}
