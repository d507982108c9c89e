/** Finds out what the topic of a partition directory looked like, from the files around it. */

import { realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { CorruptionError, StorageError, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { SKIP_RANGES } from '../../kafka/config/skip-ranges.ts'
import { type StoredTopic, storedTopic } from '../../kafka/metadata/image/stored-topic.ts'
import { PARTITION_METADATA } from '../../storage/log/files/checkpoints.ts'
import { readOrGarbage } from '../../storage/log/files/unreadable.ts'
import { partitionOf } from './stored-log.ts'

export interface OriginalTopic {
  /** Undefined if no metadata log describes the topic. */
  readonly stored: StoredTopic | undefined
  /** Without `stored`, this is a lower bound that the neighbouring directories give. */
  readonly partitionCount: number
}

/** Settings that name offsets or replicas of the original topic, and are wrong for another. */
const isBoundToTopic = (name: string) =>
  name === SKIP_RANGES || name.endsWith('.throttled.replicas')

/** `metadataDirectory` defaults to the log directory that contains the folder. */
export function originalTopicOf(folder: string, metadataDirectory?: string): OriginalTopic {
  const disk = new RealDisk()
  if (metadataDirectory !== undefined && !disk.exists(metadataDirectory)) {
    throw new UserError(`--metadata-dir ${metadataDirectory} does not exist`)
  }
  const real = realpathSync(folder)
  const topic = partitionOf(basename(real))?.topic
  let partitionCount = 0
  try {
    for (const { name } of disk.list(dirname(real))) {
      const other = partitionOf(name)
      if (other === undefined || other.topic !== topic) continue
      partitionCount = Math.max(partitionCount, other.partition + 1)
    }
    // Unlike `parseTopicId`, this also accepts Kafka's file, which has no checksum.
    const text = readOrGarbage(disk, join(real, PARTITION_METADATA))?.toString('utf8') ?? ''
    const topicId = /^topic_id: (\S+)/m.exec(text)?.[1]
    const found = topicId && storedTopic(disk, metadataDirectory ?? dirname(real), topicId)
    if (found) {
      const overrides = new Map([...found.overrides].filter(([name]) => !isBoundToTopic(name)))
      return { stored: { ...found, overrides }, partitionCount: found.partitionCount }
    }
  } catch (error) {
    // The callers report that the original is unknown.
    if (!(error instanceof StorageError || error instanceof CorruptionError)) throw error
  }
  return { stored: undefined, partitionCount }
}
