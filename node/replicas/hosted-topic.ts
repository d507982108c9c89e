/** A topic known to this node, with the replicas that the node hosts. */

import { isInternalTopic } from '../../base/wire/topic-names.ts'
import type { TopicPort } from '../../kafka/broker.ts'
import type { Partition } from '../../replication/partition.ts'
import type { LogConfig } from '../../storage/log/config.ts'
import type { CorruptRange } from '../../storage/log/segment/corrupt-ranges.ts'

export interface TopicSettings {
  readonly log: LogConfig
  readonly minInsyncReplicas: number
  /** `leader.replication.throttled.replicas`: `*`, or `partition:broker`. */
  readonly throttledReplicas?: readonly string[]
  /** `corrupt.skip.ranges`, by partition. */
  readonly skippedRanges?: ReadonlyMap<number, readonly CorruptRange[]>
}

export class HostedTopic implements TopicPort {
  readonly name: string
  readonly id: string
  readonly isInternal: boolean
  partitionCount = 0
  /** The settings currently in effect. */
  settings: TopicSettings
  readonly partitions: (Partition | undefined)[] = []
  isRemoved = false

  constructor(name: string, id: string, settings: TopicSettings) {
    this.name = name
    this.id = id
    this.settings = settings
    this.isInternal = isInternalTopic(name)
  }
}
