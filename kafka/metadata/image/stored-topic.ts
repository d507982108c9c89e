/** Finds a topic, which may have been deleted since, in the files of a metadata log. */
import type { Disk } from '../../../base/disk.ts'
import { endOf } from '../../../raft/messages.ts'
import { scanLogFiles } from '../quorum/repair/log-copy.ts'
import { readLogFiles } from '../quorum/repair/log-files.ts'
import { recordsOf } from '../quorum/repair/metadata-salvage.ts'
import { RESOURCE } from './image.ts'

export interface StoredTopic {
  readonly partitionCount: number
  readonly replicationFactor: number
  readonly overrides: ReadonlyMap<string, string>
}

/**
 * Returns the last state of a topic, or undefined if the files no longer contain it. Changes no
 * file. Throws StorageError, and CorruptionError for a record that this release cannot decode.
 */
export function storedTopic(
  disk: Disk,
  directory: string,
  topicId: string,
): StoredTopic | undefined {
  const log = scanLogFiles(readLogFiles(disk, directory, { withQuarantined: false })).current
  // Start as early as possible, because a later snapshot omits a deleted topic.
  const snapshot =
    log.startOffset === 0
      ? undefined
      : log.snapshots.find(({ bytes, endOffset }) => bytes && endOffset >= log.startOffset)
  const entries = log.entries.filter((entry) => endOf(entry) > (snapshot?.endOffset ?? 0))
  let name: string | undefined
  const topic = { partitionCount: 0, replicationFactor: 0, overrides: new Map<string, string>() }
  for (const record of recordsOf(snapshot?.bytes, entries, [])) {
    if (record.type === 'ConfigRecord') {
      if (record.resourceType !== RESOURCE.topic || record.resourceName !== name) continue
      if (record.value === null) topic.overrides.delete(record.name)
      else topic.overrides.set(record.name, record.value)
    }
    if (!('topicId' in record) || record.topicId !== topicId) continue
    if (record.type === 'RemoveTopicRecord') break
    if (record.type === 'TopicRecord') name = record.name
    if (record.type === 'PartitionRecord') {
      topic.partitionCount = Math.max(topic.partitionCount, record.partitionId + 1)
      topic.replicationFactor ||= record.replicas.length
    }
  }
  return name === undefined ? undefined : topic
}
