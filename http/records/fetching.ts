/** Fetches batches from a partition's leader as the user, without joining a group. */

import { batchSizeAt, lastOffsetAt, RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import { OFFSET_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import { fetch } from '../../kafka/api/01-fetch.ts'
import { retried } from '../cluster/retries.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import type { Fetched } from '../decoder/jobs.ts'
import { expectSuccess, kafkaError } from '../server/errors.ts'

/** The last version of Fetch that identifies topics by name. */
const FETCH_VERSION = 12
/** A leader that has records returns them immediately. An empty response then means a gap. */
const EMPTY_AFTER_MS = 100
const NO_BYTES = Buffer.alloc(0)

export interface FetchFrom {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** The first batch is returned whole even if it is larger. */
  readonly maxBytes: number
  readonly isReadCommitted: boolean
}

export interface FetchResult extends Fetched {
  /** The offset after the last whole batch. If there is none, the end of what may be read. */
  readonly nextOffset: number
}

/** Follows a change of leader, and waits for the user's quota. Throws HttpError. */
export function fetchBatches(cluster: UserCluster, from: FetchFrom): Promise<FetchResult> {
  const { topic, partition, offset: fetchOffset, maxBytes, isReadCommitted } = from
  return retried(cluster, async () => {
    for (;;) {
      const leader = cluster.leader(topic, partition)
      const response = await cluster.request(leader, fetch, FETCH_VERSION, {
        replicaId: -1,
        maxWaitMs: EMPTY_AFTER_MS,
        minBytes: 1,
        maxBytes,
        isolationLevel: Number(isReadCommitted),
        sessionId: 0,
        sessionEpoch: -1,
        topics: [{ topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: maxBytes }] }],
        forgottenTopicsData: [],
        rackId: '',
      })
      const result = response.responses[0]?.partitions[0]
      const bytes = result?.records ?? NO_BYTES
      // A throttled response is empty, and says nothing about the partition.
      if (response.throttleTimeMs > 0 && bytes.length === 0) continue
      expectSuccess(result ?? response, `read ${topic}-${partition} at offset ${fetchOffset}`)
      if (result === undefined) throw kafkaError(OFFSET_NOT_AVAILABLE, 'The response was empty')
      const { lastStableOffset, highWatermark, abortedTransactions } = result
      const aborted = [...(abortedTransactions ?? [])]
      const nextOffset = offsetAfter(bytes) ?? (isReadCommitted ? lastStableOffset : highWatermark)
      return { bytes, aborted, nextOffset }
    }
  })
}

function offsetAfter(bytes: Buffer): number | undefined {
  let offset: number | undefined
  for (let at = 0; at + RECORDS_AT <= bytes.length;) {
    const end = at + Math.max(batchSizeAt(bytes, at), RECORDS_AT)
    if (end > bytes.length) break
    offset = lastOffsetAt(bytes, at) + 1
    at = end
  }
  return offset
}
