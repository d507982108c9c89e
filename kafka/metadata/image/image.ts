/**
 * The committed cluster metadata as of one offset of the metadata log. Images are immutable and
 * safe to retain. Replay (apply.ts) builds the next image, sharing everything that did not change.
 */

import type { Acl } from '../../../base/security/acls.ts'
import type { Limits } from '../../../base/security/quotas.ts'
import type { ScramCredential } from '../../../base/security/scram.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import type { PartitionCopy, TierPointer } from '../../../storage/tier/format.ts'
import { enablesTier } from '../../config/topic-log-config.ts'
import type { BrokerEndpoint, BrokerFeature, RecordOf } from './records.ts'
import { SharedMap } from './shared-map.ts'

export interface PartitionImage {
  readonly index: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly removingReplicas: readonly number[]
  readonly addingReplicas: readonly number[]
  /** -1 if there is no leader. */
  readonly leader: number
  readonly leaderRecoveryState: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  /** One log directory id per replica. */
  readonly directories: readonly string[]
  readonly eligibleLeaderReplicas: readonly number[]
  readonly lastKnownElr: readonly number[]
  /** Set by the leader of a tiered partition. */
  readonly tier?: TierPointer
  /** Set if the partition was created from a backup, or by a mirror. */
  readonly restore?: RestoreImage
}

export interface RestoreImage {
  /** The directory of the cluster that took the backup. */
  readonly clusterId: string
  readonly backupId: string
  /** The leader starts copying once the positions of the groups have been restored. */
  readonly stage: 'positions' | 'copying' | 'done'
  readonly source: PartitionCopy
  /** The topic's name in the backup, or '' if it has the same name here. */
  readonly sourceTopic: string
  /** Not empty if the records come from a mirror's source, whose end is set at the promotion. */
  readonly mirrorId: string
  readonly sourceTopicId: string
  /** The copy has every deletion that the source had applied at this time. */
  readonly syncedMs: number
  /** Whether the source had gaps, although the topic was no longer compacted. */
  readonly hasGaps: boolean
  /** Not empty if the copy can never equal the source again. */
  readonly stopReason: string
}

export interface TopicImage {
  readonly name: string
  /** 22 characters, base64url. */
  readonly id: string
  readonly partitions: readonly PartitionImage[]
}

export interface BrokerImage {
  readonly id: number
  /** The offset of the broker's registration record. */
  readonly epoch: number
  readonly incarnationId: string
  readonly endpoints: readonly BrokerEndpoint[]
  readonly features: readonly BrokerFeature[]
  readonly rack: string | null
  readonly isFenced: boolean
  readonly isInControlledShutdown: boolean
  readonly logDirs: readonly string[]
  readonly cordonedLogDirs: readonly string[]
  /** A counter that the broker advances on its disks while it runs; see run-marks.ts. */
  readonly diskGeneration: number
}

/** Kafka's config resource types. */
export const RESOURCE = {
  topic: 2,
  broker: 4,
  brokerLogger: 8,
  clientMetrics: 16,
  group: 32,
} as const

/** A delegation token's principals and wall-clock timestamps. */
export type TokenImage = Omit<RecordOf<'DelegationTokenRecord'>, 'type' | 'tokenId'>

export interface ConfigResource {
  readonly type: number
  /** '' for the defaults of all brokers. */
  readonly name: string
}

export type ConfigOverrides = ReadonlyMap<string, string>

const NO_OVERRIDES: ConfigOverrides = new Map()

export interface MetadataImage {
  /** Offset of the last applied record, or -1 for the empty image. */
  readonly offset: number
  readonly epoch: number
  /** Undefined until the first leader has proposed it. Never changes afterwards. */
  readonly clusterId: string | undefined
  /**
   * Changes with each forced recovery (`odradek cluster recover`), after which the metadata may be
   * older than what nodes saw before. Undefined if there has never been one.
   */
  readonly recoveryId: string | undefined
  readonly topics: SharedMap<TopicImage>
  readonly topicNames: SharedMap<string>
  /** Topic names keyed by normalized name, to detect names that differ only in '.' and '_'. */
  readonly normalizedNames: SharedMap<string>
  readonly brokers: ReadonlyMap<number, BrokerImage>
  readonly configs: SharedMap<ConfigOverrides>
  readonly features: ReadonlyMap<string, number>
  /** Keyed by `quotaKey`. */
  readonly quotas: SharedMap<Limits>
  /** Keyed by `userKey`. */
  readonly users: SharedMap<ScramCredential>
  /** Delegation tokens (KIP-48), keyed by token ID. */
  readonly tokens: SharedMap<TokenImage>
  /** Keyed by ACL ID. */
  readonly acls: SharedMap<Acl>
  /** ACL IDs keyed by `aclKey`, used to prevent duplicates. */
  readonly aclIds: SharedMap<string>
  /** Base64url. Set when the first user is created. See `ScramDeps.secret`. */
  readonly loginSecret: string | undefined
  readonly nextProducerId: number
  readonly partitionCount: number
  /**
   * The most recently deleted topics, newest last. A topic that is neither here nor in `topics` has
   * an unknown status, because it may be newer than this image.
   */
  readonly deletedTopicIds: readonly string[]
}

/**
 * The limit on `deletedTopicIds`. It exceeds the number of topics that are likely to be deleted
 * while a node is down.
 */
export const DELETED_TOPICS_MAX = 10_000

/** Whether two images agree on everything that placement and leadership depend on. */
export function hasSameLayout(image: MetadataImage, other: MetadataImage | undefined): boolean {
  const isSame = (['topics', 'configs', 'features'] as const).every(
    (key) => image[key] === other?.[key],
  )
  // The disk generations advance every few seconds while records are written.
  const brokersOf = ({ brokers }: MetadataImage) =>
    JSON.stringify([...brokers.values()].map((broker) => ({ ...broker, diskGeneration: 0 })))
  return isSame && brokersOf(image) === brokersOf(other!)
}

export const EMPTY_IMAGE: MetadataImage = {
  offset: -1,
  epoch: -1,
  clusterId: undefined,
  recoveryId: undefined,
  topics: SharedMap.empty(),
  topicNames: SharedMap.empty(),
  normalizedNames: SharedMap.empty(),
  brokers: new Map(),
  configs: SharedMap.empty(),
  features: new Map(),
  quotas: SharedMap.empty(),
  users: SharedMap.empty(),
  tokens: SharedMap.empty(),
  acls: SharedMap.empty(),
  aclIds: SharedMap.empty(),
  loginSecret: undefined,
  nextProducerId: 0,
  partitionCount: 0,
  deletedTopicIds: [],
}

export const configKey = (type: number, name: string): string => `${type}/${name}`

/** The inverse of `configKey`. */
export function parseConfigKey(key: string): ConfigResource {
  const slash = key.indexOf('/')
  return { type: Number(key.slice(0, slash)), name: key.slice(slash + 1) }
}

/** `mechanism` is Kafka's numeric SCRAM mechanism type. */
export const userKey = (mechanism: number, name: string): string => `${mechanism}/${name}`

/** The inverse of `userKey`. */
export function parseUserKey(key: string): { readonly mechanism: number; readonly name: string } {
  const slash = key.indexOf('/')
  return { mechanism: Number(key.slice(0, slash)), name: key.slice(slash + 1) }
}

/** Names that differ only in '.' and '_' have the same normal form. */
export const normalizeTopicName = (name: string): string => name.replaceAll('.', '_')

export function topicById(image: MetadataImage, id: string): TopicImage | undefined {
  const name = image.topicNames.get(id)
  return name === undefined ? undefined : image.topics.get(name)
}

/** An active broker is registered, unfenced and not shutting down. It may join an ISR and lead. */
export function isActive(image: MetadataImage, brokerId: number): boolean {
  const broker = image.brokers.get(brokerId)
  return broker !== undefined && !broker.isFenced && !broker.isInControlledShutdown
}

/**
 * Returns the partition's reachable leader, or -1. `partition.leader` alone is not enough, because
 * a sole replica remains the leader while its broker is fenced.
 */
export function leaderOf(image: MetadataImage, partition: PartitionImage): number {
  const broker = image.brokers.get(partition.leader)
  return broker === undefined || broker.isFenced ? -1 : partition.leader
}

export function overridesOf(image: MetadataImage, type: number, name: string): ConfigOverrides {
  return image.configs.get(configKey(type, name)) ?? NO_OVERRIDES
}

export const isTiered = (image: MetadataImage, topic: string): boolean =>
  enablesTier(overridesOf(image, RESOURCE.topic, topic))

/** Returns a broker's endpoint for a listener, or undefined if it has none or is fenced. */
export function endpointOf(
  image: MetadataImage,
  brokerId: number,
  listener: string,
): BrokerEndpoint | undefined {
  const broker = image.brokers.get(brokerId)
  if (broker === undefined || broker.isFenced) return undefined
  return broker.endpoints.find((endpoint) => endpoint.name === listener)
}

/**
 * Whether the cluster or a stream application writes the topic for itself. Anybody can choose such
 * a name, but both our library and Kafka Streams also set the timestamp type of their topics.
 */
export function isBookkeepingTopic(image: MetadataImage, name: string): boolean {
  if (!/-(changelog|repartition)$/.test(name)) return isInternalTopic(name)
  return overridesOf(image, RESOURCE.topic, name).get('message.timestamp.type') === 'CreateTime'
}
