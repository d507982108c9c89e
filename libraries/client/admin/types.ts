/** The public types of `client.admin`. */

import type { Operation, Resource } from '../../../base/security/acls.ts'
import type { RecordHandler } from '../consume/handler.ts'
import type { Topic } from '../topics/topic.ts'
import type {
  BackupList,
  BackupVerification,
  CreateBackupOptions,
  CreatedBackup,
  RestoreBackupOptions,
  RestorePlan,
  VerifyBackupOptions,
} from './backup-types.ts'

/** A topic's name, or the result of `topic()`. */
export type TopicName = string | { readonly name: string }

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** Every method retries temporary errors for 15 s, and then throws KafkaError or ClientError. */
export interface Admin {
  /** Resolves with the names of the topics that it created, once all the topics have leaders. */
  createTopics(
    topics: readonly (TopicName | NewTopic)[],
    options?: CreateTopicsOptions,
  ): Promise<string[]>
  deleteTopics(
    topics: readonly TopicName[],
    options?: { readonly ifExists?: boolean | undefined },
  ): Promise<void>
  /** Returns the names of the topics that are not internal. */
  listTopics(): Promise<string[]>
  describeTopic(topic: TopicName): Promise<TopicDescription>
  /** Raises a topic's number of partitions to `total`. */
  createPartitions(topic: TopicName, total: number): Promise<void>
  /** Returns the log start offset and the high watermark of each partition. */
  listOffsets(topic: TopicName): Promise<PartitionOffsets[]>
  /** Finds the partitions without a leader, and those with fewer in-sync replicas than normal. */
  describePartitionHealth(): Promise<PartitionHealth>
  /** Makes each partition's preferred replica its leader, or runs unclean elections. */
  electLeaders(options?: ElectionOptions): Promise<Election[]>

  describeConfigs(resource: ConfigResource): Promise<Record<string, ConfigValue>>
  /** Sets the given settings, resets those that are null, and leaves the others unchanged. */
  alterConfigs(resource: ConfigResource, changes: ConfigChanges): Promise<void>

  listGroups(): Promise<GroupListing[]>
  describeGroup(group: string): Promise<GroupDescription>
  deleteGroups(groups: readonly string[]): Promise<void>
  /** Returns a group's committed offsets, or the start offsets of a share group. */
  listGroupOffsets(group: string): Promise<GroupOffset[]>
  /** Returns a consumer group's lag in each partition that it has an offset in or is assigned. */
  listGroupLag(group: string): Promise<PartitionLag[]>
  /** Sets the offsets of a group that has no members. */
  resetOffsets(group: string, options: ResetOptions): Promise<OffsetChange[]>

  /** Returns the ACLs that equal the filter in each of its fields. */
  listAcls(filter?: OrUndefined<Partial<Acl>>): Promise<Required<Acl>[]>
  createAcls(acls: readonly OrUndefined<Acl>[]): Promise<void>
  /** Deletes exactly these ACLs, which may come from `listAcls`. */
  deleteAcls(acls: readonly OrUndefined<Acl>[]): Promise<void>

  listTransactions(): Promise<TransactionListing[]>
  describeTransaction(transactionalId: string): Promise<TransactionDescription>
  /** Aborts the open transaction of this ID, and fences its producer. */
  abortTransaction(transactionalId: string): Promise<void>
  /** Finds the open transactions that no coordinator will end (KIP-664). */
  findHangingTransactions(filter?: HangingFilter): Promise<HangingSearch>
  /** Finds hanging transactions, aborts them and returns them. */
  abortHangingTransactions(filter?: HangingFilter): Promise<HangingSearch>

  listUsers(): Promise<UserDescription[]>
  /** Creates a SCRAM user, or replaces its password. */
  setPassword(user: string, password: string): Promise<void>
  deleteUser(user: string): Promise<void>
  listQuotas(): Promise<Quota[]>
  /** Sets the given limits, removes those that are null, and leaves the others unchanged. */
  alterQuotas(entity: QuotaEntity, changes: QuotaChanges): Promise<void>

  /** Passes a group's dead letters to `handler`, so that no other group receives them. */
  replayDeadLetters<K, V>(
    topic: Topic<K, V>,
    options: ReplayOptions<RecordHandler<K, V>>,
  ): Promise<ReplayResult>
  /** Adds the failed jobs of a queue again. No other topic takes its dead letters back. */
  replayDeadLetters(queue: TopicName, options?: ReplayOptions): Promise<ReplayResult>

  listBackups(): Promise<BackupList>
  /** Resolves when everything that was committed before the call is in the object store. */
  createBackup(options?: CreateBackupOptions): Promise<CreatedBackup>
  /** Resolves when clients can use the topics. Calling it again resumes an interrupted restore. */
  restoreBackup(options?: RestoreBackupOptions): Promise<RestorePlan>
  /** Reads a whole backup. Missing and corrupt objects are in the result, and are not thrown. */
  verifyBackup(options?: VerifyBackupOptions): Promise<BackupVerification>
}

export type Configs = Readonly<Record<string, string | number | boolean>>
export type ConfigChanges = Readonly<Record<string, string | number | boolean | null>>

export interface CreateTopicsOptions {
  /** Default: the broker's `num.partitions`. */
  readonly partitions?: number | undefined
  /** Default: the broker's `default.replication.factor`. */
  readonly replicationFactor?: number | undefined
  readonly configs?: Configs | undefined
  /** Leaves a topic that exists as it is, instead of failing. */
  readonly ifNotExists?: boolean | undefined
}

/** A topic whose options replace those of the call. Its `configs` are added to the call's. */
export interface NewTopic extends Omit<CreateTopicsOptions, 'ifNotExists'> {
  readonly name: string
}

export interface TopicDescription {
  readonly name: string
  readonly id: string
  readonly partitions: readonly {
    readonly partition: number
    readonly leader: number | null
    readonly replicas: readonly number[]
    readonly isr: readonly number[]
  }[]
}

export interface PartitionOffsets {
  readonly partition: number
  readonly earliest: number
  readonly latest: number
}

export type ConfigResource =
  { readonly topic: string } | { readonly group: string } | { readonly broker: number }

export interface ConfigValue {
  /** Null if the setting has no value, or is secret. */
  readonly value: string | null
  /** True if the value is set on the resource itself, rather than inherited. */
  readonly isOverride: boolean
}

export interface GroupListing {
  readonly name: string
  /** Such as 'classic', 'consumer' or 'share'. */
  readonly type: string
  readonly state: string
}

export interface GroupDescription extends GroupListing {
  readonly type: 'classic' | 'consumer' | 'share'
  readonly assignor: string
  /** Null for a classic group. */
  readonly epoch: number | null
  readonly members: readonly MemberDescription[]
}

export interface MemberDescription {
  readonly memberId: string
  readonly clientId: string
  readonly clientHost: string
  readonly instanceId: string | null
  readonly protocol: 'classic' | 'consumer' | 'share'
  readonly assignment: readonly TopicPartition[]
  /** Null in a classic group. */
  readonly epoch: number | null
  /** The assignment that the member is moving to. Only a consumer group (KIP-848) has one. */
  readonly target: readonly TopicPartition[] | null
}

export interface GroupOffset extends TopicPartition {
  readonly offset: number
}

export interface PartitionLag extends TopicPartition {
  /** The committed offset, or -1 if there is none. */
  readonly committed: number
  /** The high watermark. */
  readonly end: number
  /**
   * The records from the committed offset, or else from the start of the log. Transaction markers
   * and aborted records do not count, provided that the user may read the topic.
   */
  readonly lag: number
}

export interface ElectionOptions {
  /** Default: all partitions that need an election. */
  readonly partitions?: readonly TopicPartition[] | undefined
  /** Gives partitions without a leader an out-of-sync one, which can lose acknowledged records. */
  readonly unclean?: boolean | undefined
}

export interface Election extends TopicPartition {
  readonly outcome: 'elected' | 'not-needed' | 'failed'
  /** The reason if the election failed, and otherwise null. */
  readonly error: string | null
}

export interface ResetOptions {
  /** A number is an offset. The result is kept within each partition's range. */
  readonly to: 'earliest' | 'latest' | Offset | Date | { readonly shift: number }
  /** Default: all topics for which the group has offsets. */
  readonly topic?: TopicName | undefined
  /** Default: all partitions of `topic`. */
  readonly partitions?: readonly number[] | undefined
  /** Only returns the changes. */
  readonly dryRun?: boolean | undefined
}

export interface OffsetChange extends GroupOffset {
  readonly previousOffset: number | null
}

/** Lets each optional property be undefined. */
type OrUndefined<T> = { [K in keyof T]: T[K] | (undefined extends T[K] ? undefined : never) }

export interface Acl {
  /** Such as 'User:ann'. */
  readonly principal: string
  readonly operation: Operation
  readonly resource: Resource
  /** The resource's name, or '*' for all. The cluster's name is 'kafka-cluster'. */
  readonly name: string
  /** Default: 'literal'. */
  readonly pattern?: 'literal' | 'prefixed'
  /** Default: 'allow'. */
  readonly permission?: 'allow' | 'deny'
  /** An IP address. Default: '*'. */
  readonly host?: string
}

export interface PartitionHealth {
  /** The number of partitions that the user may describe. */
  readonly total: number
  readonly offline: readonly TopicPartition[]
  /** A replica that a reassignment is adding does not count as missing. */
  readonly underReplicated: readonly TopicPartition[]
}

export interface TransactionListing {
  readonly transactionalId: string
  /** Such as 'Ongoing' or 'CompleteCommit'. */
  readonly state: string
  readonly producerId: number
  /** A node ID. */
  readonly coordinator: number
}

export interface TransactionDescription extends Omit<TransactionListing, 'coordinator'> {
  readonly producerEpoch: number
  readonly startedAtMs: number | null
  readonly timeoutMs: number
  readonly partitions: readonly TopicPartition[]
}

export interface HangingFilter {
  readonly topic?: string | undefined
  /** Requires `topic`. */
  readonly partition?: number | undefined
  readonly producerId?: number | undefined
  readonly startOffset?: number | undefined
}

export interface HangingTransaction extends TopicPartition {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly startOffset: number
  /** The timestamp of the producer's last record, or -1. */
  readonly lastTimestampMs: number
  /** Null if no coordinator knows the producer. */
  readonly transactionalId: string | null
}

export interface HangingSearch {
  readonly hanging: readonly HangingTransaction[]
  /** The partitions that could not be searched, such as those without a leader. */
  readonly unchecked: readonly (TopicPartition & { readonly reason: string })[]
}

export interface UserDescription {
  readonly name: string
  readonly mechanisms: readonly { readonly mechanism: string; readonly iterations: number }[]
}

/** Null selects the default quota, which applies to those that have none of their own. */
export interface QuotaEntity {
  readonly user?: string | null | undefined
  readonly clientId?: string | null | undefined
  readonly ip?: string | null | undefined
}

export type QuotaChanges = Readonly<Record<string, number | null>>

export interface Quota {
  readonly entity: QuotaEntity
  /** By name, such as `producer_byte_rate`. */
  readonly limits: Readonly<Record<string, number>>
}

export interface ReplayOptions<Handler = never> {
  /** The share group of the workers. Default: the name of the queue. */
  readonly group?: string | undefined
  /** The dead-letter topic. Default: the group's, or `QUEUE.dlq`. */
  readonly deadLetter?: string | undefined
  /** Selects only the dead letters with this key. */
  readonly key?: string | undefined
  /** The most dead letters to replay. Default: all. */
  readonly limit?: number | undefined
  /** Also replays the dead letters that cannot be verified against the queue. Default: false. */
  readonly allowUnverified?: boolean | undefined
  /** Receives the records one at a time, instead of the queue. Those that fail stay listed. */
  readonly handler?: Handler | undefined
}

/** A dead letter that was not replayed stays listed. */
export interface ReplayResult {
  readonly replayed: number
  /** The jobs that another replay has added. */
  readonly duplicates: number
  /** The dead letters whose ID an unfinished job has. Replay them again when it has finished. */
  readonly idInUse: number
  /** The dead letters without a copy of their job, if the queue no longer has that either. */
  readonly gone: number
  /** The dead letters that differ from their job, or name an uncommitted job or a result. */
  readonly rejected: number
  /** The dead letters that cannot be verified. Only `allowUnverified` replays them. */
  readonly unverified: number
}

/** An offset as a number, or as the bigint or string of digits that a database driver returns. */
export type Offset = number | bigint | (string & {})
