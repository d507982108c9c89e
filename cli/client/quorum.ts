/** Queries the state of the metadata quorum. */

import { type Cluster, check } from '../../client/cluster.ts'
import { describeQuorum } from '../../kafka/api/55-describe-quorum.ts'
import { askController } from './controller.ts'

const METADATA_TOPIC = '__cluster_metadata'

/** Describes the leader, voters and observers of the metadata quorum, as seen by its leader. */
export async function quorumOf(cluster: Cluster) {
  const topics = [{ topicName: METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }]
  const response = await askController(cluster, describeQuorum, { topics })
  const state = response.topics[0]?.partitions[0]
  check(state?.errorCode ?? -1, state?.errorMessage ?? METADATA_TOPIC)
  return { ...state!, nodes: response.nodes }
}
