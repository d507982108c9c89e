/** Finds a key in a compacted topic, because a tombstone deletes it only from its own partition. */
import { UserError } from '../../base/errors.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { topicExists } from '../../libraries/client/admin/setup.ts'
import { topicSetting } from '../../libraries/client/admin/topic-setting.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import { BatchReader } from '../../libraries/client/fetched-batches.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'

/**
 * Returns the partitions that have a record of a key, whichever partitioner or partition count has
 * placed it. Returns undefined if the topic is not compacted.
 */
export async function partitionsWithKey(
  cluster: Cluster,
  topic: string,
  key: Uint8Array,
): Promise<number[] | undefined> {
  if (!(await topicExists(cluster, topic))) return undefined
  const policy = await topicSetting(cluster, topic, 'cleanup.policy')
  if (!policy?.includes('compact')) return undefined
  const ranges = await lookUpRanges(remoteRequests(cluster), topic)
  if (ranges.length < 2) return undefined
  const found: number[] = []
  try {
    for (const { partition, earliest, latest } of ranges) {
      const fetcher = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 0 })
      await fetcher.assign([{ topic, partition, offset: earliest }])
      if (await hasKey(fetcher, latest, key)) found.push(partition)
    }
  } catch (error) {
    if (!hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) throw error
    const text = `finding the key's partition needs the Read ACL on ${topic}`
    throw new UserError(`${text}; grant it, or pass --partition`, 1, { cause: error })
  }
  return found
}

async function hasKey(fetcher: Fetcher, endOffset: number, key: Uint8Array): Promise<boolean> {
  while (fetcher.positions()[0]!.offset < endOffset) {
    for (const batches of await fetcher.pollBatches()) {
      for (const reader = new BatchReader(batches); reader.next();) {
        const { bytes, keyStart, keyLength } = reader
        if (keyLength !== key.length) continue
        if (bytes.compare(key, 0, keyLength, keyStart, keyStart + keyLength) === 0) return true
      }
    }
  }
  return false
}
