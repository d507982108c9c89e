/** Sets up the tables for this node's replicas of coordinator topics. */

import { CorruptionError, StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { World } from '../../base/world.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { InternalTopic } from '../../kafka/coordinator/coordinator.ts'
import type { TableLog } from '../../kafka/coordinator/snapshots/log-table.ts'
import { Tables } from '../../kafka/coordinator/snapshots/table-store.ts'
import type { Partition } from '../../replication/partition.ts'
import { type PartitionLog, ReadPlan } from '../../storage/log/partition-log.ts'
import type { AbortedEntry } from '../../storage/log/producers/transaction-index.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { readBatches } from './coordinator-log.ts'

/** Stored next to the logs. Safe to delete while the node is stopped. */
const DIRECTORY = 'state'

export function coordinatorTables(options: {
  readonly world: World
  readonly settings: Settings
  readonly logger: Logger
  readonly partitions: Partitions
  readonly internalTopics: readonly InternalTopic[]
}): Tables {
  const { world, settings, logger, partitions, internalTopics } = options
  return new Tables({
    directory: `${settings.metadataDirectory}/${DIRECTORY}`,
    stores: world.kv,
    clock: world.clock,
    logger,
    minBytes: settings.number('offsets.table.min.bytes'),
    logs: function* logs() {
      for (const topic of internalTopics) {
        const count = partitions.topic(topic.name)?.partitionCount ?? 0
        for (let index = 0; index < count; index++) {
          const partition = partitions.find(topic.name, index)
          if (partition !== undefined) yield tableLog(partition, topic)
        }
      }
    },
  })
}

export function tableLog(partition: Partition, topic: InternalTopic): TableLog {
  const { log, topicId } = partition
  return new ReplicaTableLog(log, topicId, () => partition.highWatermark, topic.keyOf)
}

/** Presents a leader or follower replica as the log that a table follows. */
export class ReplicaTableLog implements TableLog {
  readonly name: string
  readonly topicId: string
  readonly #log: PartitionLog
  readonly #highWatermark: () => number
  readonly keyOf: (recordKey: Buffer) => Buffer

  constructor(
    log: PartitionLog,
    topicId: string,
    highWatermark: () => number,
    keyOf: (recordKey: Buffer) => Buffer = (key) => key,
  ) {
    this.name = `${log.topic}-${log.partition}`
    this.topicId = topicId
    this.#log = log
    this.#highWatermark = highWatermark
    this.keyOf = keyOf
  }

  get logStartOffset(): number {
    return this.#log.logStartOffset
  }

  get logEndOffset(): number {
    return this.#log.logEndOffset
  }

  get stableOffset(): number {
    return Math.min(this.#log.lastStableOffset(this.#highWatermark()), this.#log.syncedOffset)
  }

  get compactions(): number {
    return this.#log.compactions
  }

  abortedRanges(fromOffset: number, toOffset: number): readonly AbortedEntry[] {
    return this.#log.isClosed ? [] : this.#log.abortedRanges(fromOffset, toOffset)
  }

  epochAt(offset: number): number {
    return this.#log.epochForOffset(offset)
  }

  bytesFrom(offset: number): number {
    if (this.#log.isClosed) return 0
    const plan = new ReadPlan()
    this.#log.reader.locate(offset, this.#log.acceptedOffset, plan)
    return plan.availableBytes
  }

  async read(offset: number, limitBytes: number, upTo: number): Promise<Buffer> {
    if (this.#log.isClosed) return Buffer.alloc(0)
    try {
      return await readBatches(this.#log, offset, limitBytes, upTo)
    } catch (error) {
      if (!(error instanceof StorageError || error instanceof CorruptionError)) throw error
      return Buffer.alloc(0)
    }
  }
}
