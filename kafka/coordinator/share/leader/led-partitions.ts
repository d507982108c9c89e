/** The share-partitions that are in use on this node, created on demand. */

import {
  NONE,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../../base/wire/errors.ts'
import type { CancelledJobs } from '../../../../base/wire/messages/shared-fields.ts'
import type { DataPort } from '../../../broker.ts'
import { Timers } from '../../timers.ts'
import { keyText, type ShareKey } from '../records.ts'
import { ChunkCache } from './chunk-cache.ts'
import { LedPartition, type LedPartitionDeps } from './led-partition.ts'
import type { ShareReplica } from './log-reader.ts'
import { ShareProbe } from './probe.ts'
import { roomOf, ScanBudget } from './scan-budget.ts'

export interface LedPartitionsDeps
  extends Omit<
    LedPartitionDeps,
    'timers' | 'probe' | 'chunkCache' | 'scanBudget' | 'nextWriteId' | 'onAborting' | 'onClosed'
  > {
  readonly data: DataPort
  /** `client.state.max.bytes` */
  budgetBytes(): number
  replica(topic: string, index: number): ShareReplica | undefined
}

/** The heap size of a share-partition with few records in flight. */
const LED_PARTITION_BYTES = 6000

export class LedPartitions {
  readonly probe = new ShareProbe()
  readonly timers: Timers
  readonly #deps: LedPartitionsDeps & LedPartitionDeps
  readonly #partitions = new Map<string, LedPartition>()
  /** The share-partitions in which a member may hold a cancelled record. */
  readonly #aborting = new Set<LedPartition>()
  #writeId = 0
  #isClosed = false

  constructor(deps: LedPartitionsDeps) {
    this.timers = new Timers(deps.clock)
    this.#deps = {
      ...deps,
      timers: this.timers,
      probe: this.probe,
      chunkCache: new ChunkCache(deps.budgetBytes),
      scanBudget: new ScanBudget(() => roomOf(deps.budgetBytes())),
      // The time keeps the IDs of this process apart from those of an earlier one.
      nextWriteId: () => {
        this.#writeId = Math.max(this.#writeId + 1, Math.floor(deps.clock.nowMs()) * 1000)
        return this.#writeId
      },
      onAborting: (partition) => this.#aborting.add(partition),
      onClosed: (partition) => {
        this.#partitions.delete(keyText(partition.key))
        this.#aborting.delete(partition)
      },
    }
  }

  get sizeBytes(): number {
    const { scanBudget } = this.#deps
    return this.#partitions.size * LED_PARTITION_BYTES + scanBudget.sizeBytes
  }

  all(): Iterable<LedPartition> {
    return this.#partitions.values()
  }

  find(key: ShareKey): LedPartition | undefined {
    return this.#partitions.get(keyText(key))
  }

  cancelledOf({ groupId, memberId }: { groupId: string; memberId: string }): CancelledJobs {
    const found: CancelledJobs[number][] = []
    for (const led of this.#aborting) {
      if (!led.state?.isAborting) this.#aborting.delete(led)
      const offsets = led.key.groupId === groupId ? led.state?.cancelledOf(memberId) : undefined
      if (offsets?.length) found.push({ ...led.key, offsets })
    }
    return found
  }

  /** Returns an error code unless this node leads the partition. The caller must `retain` it. */
  open(key: ShareKey): LedPartition | number {
    const topic = this.#deps.data.topicById(key.topicId)
    if (topic === undefined) return UNKNOWN_TOPIC_ID
    if (key.partition < 0 || key.partition >= topic.partitionCount) {
      return UNKNOWN_TOPIC_OR_PARTITION
    }
    const replica = this.#deps.replica(topic.name, key.partition)
    if (replica?.topicId !== key.topicId || this.#isClosed) return NOT_LEADER_OR_FOLLOWER
    if (replica.tier?.isMirroring) return NOT_LEADER_OR_FOLLOWER
    const error = replica.reads.checkReader(-1)
    if (error !== NONE) return error
    const known = this.#partitions.get(keyText(key))
    if (known?.replica === replica) return known
    known?.close()
    const partition = new LedPartition(this.#deps, key, replica)
    this.#partitions.set(keyText(key), partition)
    return partition
  }

  close(): void {
    this.#isClosed = true
    for (const partition of this.all()) partition.close()
    this.timers.close()
  }
}
