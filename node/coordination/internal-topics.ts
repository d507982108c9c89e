/** Automatic creation of internal topics and of topics that clients request by name. */

import type { Logger } from '../../base/logger.ts'
import {
  INVALID_REPLICATION_FACTOR,
  NONE,
  TOPIC_ALREADY_EXISTS,
} from '../../base/wire/error-codes.ts'
import { errorName, isRetriableCode } from '../../base/wire/errors.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { SEGMENT_BYTES_MIN } from '../../kafka/config/topic-settings.ts'
import type { CoordinatorTopic, InternalTopic } from '../../kafka/coordinator/coordinator.ts'
import { cappedReplicas, type Membership } from '../../kafka/metadata/topics/default-replicas.ts'
import type { AutoCreation, NodeTopics } from '../adapters/topics.ts'
import type { Partitions } from '../replicas/partitions.ts'

const NEVER_CLEANED = [
  { name: 'cleanup.policy', value: 'delete' },
  { name: 'retention.ms', value: '-1' },
  { name: 'retention.bytes', value: '-1' },
]

/** Returns the sizes and configs for automatically created topics. */
export function autoCreation(
  settings: Settings,
  options: {
    membership(): Membership
    internalTopic(name: string): InternalTopic | undefined
  },
): AutoCreation {
  const { membership, internalTopic } = options
  return {
    isEnabled: settings.boolean('auto.create.topics.enable'),
    sizeOf: (name) => {
      const topic = internalTopic(name)
      if (topic === undefined) return { partitions: -1, replicas: -1 }
      const setting = topic.settings.partitions
      const partitions = setting === undefined ? 1 : settings.number(setting)
      return { partitions, replicas: replicasOf(topic, settings, membership()) }
    },
    configsOf: (name) => {
      const topic = internalTopic(name)
      return topic === undefined ? [] : configsOf(topic, settings, membership())
    },
  }
}

function replicasOf(topic: InternalTopic, settings: Settings, membership: Membership): number {
  return cappedReplicas(settings.number(topic.settings.replicas), membership)
}

function configsOf(
  topic: InternalTopic,
  settings: Settings,
  membership: Membership,
): { name: string; value: string }[] {
  const segmentBytes = Math.max(SEGMENT_BYTES_MIN, settings.number(topic.settings.segmentBytes))
  const configs = [
    ...(topic.isPruned === true ? NEVER_CLEANED : [{ name: 'cleanup.policy', value: 'compact' }]),
    { name: 'compression.type', value: 'producer' },
    { name: 'segment.bytes', value: String(segmentBytes) },
    { name: 'max.message.bytes', value: String(topic.maxMessageBytes) },
    ...(topic.configs ?? []),
  ]
  // With three replicas and a minimum ISR of two, committed records survive the loss of any one
  // node, even while another is offline.
  const isSafe = replicasOf(topic, settings, membership) >= 3
  const minimum = topic.settings.minInsyncReplicas
  const value = minimum === undefined ? '2' : String(settings.number(minimum))
  return isSafe ? [...configs, { name: 'min.insync.replicas', value }] : configs
}

export class CoordinatorTopicLookup implements CoordinatorTopic {
  /** The error with which the last attempt to create the topic was rejected for good. */
  rejection: string | undefined
  readonly name: string
  readonly #logger: Logger
  readonly #partitions: Partitions
  readonly #topics: NodeTopics
  #creation: Promise<void> | undefined

  constructor(name: string, partitions: Partitions, topics: NodeTopics, logger: Logger) {
    this.#logger = logger
    this.name = name
    this.#partitions = partitions
    this.#topics = topics
  }

  partitionCount(): number {
    return this.#partitions.topic(this.name)?.partitionCount ?? 0
  }

  create(): Promise<void> {
    this.#creation ??= this.#topics
      .create(undefined, [this.name])
      .then((errors) => this.#note(errors.get(this.name) ?? NONE))
      .finally(() => {
        this.#creation = undefined
      })
    return this.#creation
  }

  /** A topic that has too few brokers only waits for them, and they have findings of their own. */
  #note(code: number): void {
    const passes = [NONE, TOPIC_ALREADY_EXISTS, INVALID_REPLICATION_FACTOR].includes(code)
    const error = passes || isRetriableCode(code) ? undefined : errorName(code)
    if (error !== undefined && error !== this.rejection) {
      this.#logger.error('Failed to create the topic of a coordinator', {
        event: 'coordinator.topic_rejected',
        topic: this.name,
        error,
      })
    }
    this.rejection = error
  }

  leader(partition: number, listener: string) {
    const topic = this.#partitions.topic(this.name)
    if (topic === undefined) return undefined
    const { leaderId } = this.#partitions.leader(topic, partition)
    return this.#partitions.endpoint(leaderId, listener)
  }
}
