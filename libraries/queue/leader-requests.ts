/** Sends QueueJobs to the leader of a partition, on a connection that only its lane uses. */
import { FORWARD_BYTES_MAX } from '../../base/size-limits.ts'
import { MESSAGE_TOO_LARGE } from '../../base/wire/errors.ts'
import { type JobOperation, queueJobs, sizeOf } from '../../base/wire/messages/1000-queue-jobs.ts'
import type { Infer, Written } from '../../base/wire/schema.ts'
import type { Cluster } from '../client/cluster.ts'
import { KafkaError } from '../client/errors.ts'

export type JobsRequest = Written<typeof queueJobs.request>
export type JobsResponse = Infer<typeof queueJobs.response>

/** Delay before asking other nodes whether an unresponsive leader is still the leader. */
const FIRST_CHECK_MS = 1000
/** A leader closes the connection for a request that is too large, which looks like an outage. */
export const CONTENTS_BYTES_MAX = FORWARD_BYTES_MAX - 64 * 1024

/** `request` is called once the connection is open. `waitMs` is how long the leader may wait. */
export async function askLeader(
  cluster: Cluster,
  place: { readonly topic: string; readonly partition: number },
  lane: string,
  request: () => Omit<JobsRequest, 'topic' | 'partition'>,
  waitMs = 0,
): Promise<JobsResponse> {
  const { leaderId } = await cluster.leader(place.topic, place.partition)
  const connection = await cluster.leaderNode(leaderId, [place], lane)
  const body = { ...request(), topic: place.topic, partition: place.partition }
  const sizeBytes = body.operations.reduce((sum, one) => sum + sizeOf(one as JobOperation), 0)
  if (sizeBytes > CONTENTS_BYTES_MAX) {
    const text = `the job has ${sizeBytes} bytes, and a request can have ${CONTENTS_BYTES_MAX}`
    throw new KafkaError(MESSAGE_TOO_LARGE, text)
  }
  const asked = connection.request(queueJobs, body, waitMs + cluster.options.timeoutMs)
  const isElsewhere = () => cluster.isLedElsewhere(leaderId, [place])
  return cluster.waitFor(connection, asked, { firstLookMs: FIRST_CHECK_MS, looks: 1, isElsewhere })
}
