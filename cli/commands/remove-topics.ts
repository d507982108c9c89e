/** Deletes topics by name and reports the outcome for each. */

import type { Cluster } from '../../client/cluster.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import { reportEach } from '../outcomes.ts'

/** The first version of DeleteTopics that identifies topics by either name or ID. */
const TOPICS_SINCE = 6

export async function removeTopics(cluster: Cluster, names: readonly string[]): Promise<void> {
  const { timeoutMs } = cluster.options
  const controller = await cluster.controller()
  const isNew = controller.version(deleteTopics as never) >= TOPICS_SINCE
  const named = isNew
    ? { topics: names.map((name) => ({ name, topicId: ZERO_UUID })) }
    : { topicNames: names }
  const response = await controller.request(deleteTopics, { ...named, timeoutMs }, timeoutMs)
  await reportEach(response.responses, 'deleted topic')
}
