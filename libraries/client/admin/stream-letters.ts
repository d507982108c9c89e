/**
 * Finds the dead letters that a stream application writes for work after its input topics. They
 * name a repartition topic, or no topic at all, and each such source has its own discard progress.
 */
import type { LogRecord } from '../../../base/wire/batch/records.ts'
import type { Cluster } from '../cluster.ts'
import { type Origin, originOf } from '../dead-letters.ts'
import { Fetcher } from '../fetcher.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { remoteRequests } from './requests.ts'
import { isRepartitionTopic, TOPOLOGY_SUFFIX } from './stream-topics.ts'

const WAIT_MS = 100

/** Like `originOf`, but attributes a result without a position to its application's topology. */
export function listedOriginOf(record: LogRecord): Origin | undefined {
  return originOf(record, (app) => app + TOPOLOGY_SUFFIX)
}

export function isInternalSource({ topic, group }: Pick<Origin, 'topic' | 'group'>): boolean {
  return isRepartitionTopic(group, topic) || topic === group + TOPOLOGY_SUFFIX
}

/**
 * Returns the internal sources that a group's letters name. It reads the whole dead-letter topic,
 * because any list of topics lacks those that were deleted, or that ACLs hide.
 */
export async function internalSourcesIn(cluster: Cluster, topic: string, group: string) {
  const found = new Set<string>()
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: WAIT_MS })
  for (const { partition, earliest } of await lookUpRanges(remoteRequests(cluster), topic)) {
    const end = await consumer.offset(topic, partition, 'latest')
    await consumer.assign([{ topic, partition, offset: earliest }])
    while (consumer.positions()[0]!.offset < end) {
      for (const record of await consumer.poll()) {
        const origin = listedOriginOf(record)
        if (origin?.group === group && isInternalSource(origin)) found.add(origin.topic)
      }
    }
  }
  return [...found].sort()
}
