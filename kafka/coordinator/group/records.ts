/**
 * The records of `__consumer_offsets` in Kafka's format: each key starts with the record type and
 * each value with its version. All versions are read, and those of Kafka 4.3 are written.
 *
 * For unknown types, such as groups of newer protocols written by a later release, `decode` returns
 * undefined and the records stay in the log.
 */
import { defineRecord } from '../../../base/wire/record.ts'
import {
  array,
  bytes,
  type Infer,
  int32,
  int64,
  nullableString,
  string,
  struct,
  uuid,
  ZERO_UUID,
} from '../../../base/wire/schema.ts'
import type { InternalTopic } from '../coordinator.ts'
import type { RecordBytes, RecordCodec } from '../shard.ts'
import {
  type ConsumerRecord,
  decodeConsumerRecord,
  encodeConsumerRecord,
  isConsumerRecord,
} from './consumer/records.ts'
import { isShareGroupRecord, type ShareGroupRecord, shareGroupRecords } from './share/records.ts'

const LEGACY_OFFSET_COMMIT_TYPE = 0
const OFFSET_COMMIT_TYPE = 1
const GROUP_METADATA_TYPE = 2

/** Tags of Odradek's own fields. They are high to avoid collisions with Kafka's tags. */
const FIRST_COUNT_TAG = 10_000
const EXPIRY_TAG = 10_001

export const offsetCommitKey = struct({ group: string(), topic: string(), partition: int32() })

export const offsetCommitValue = struct({
  offset: int64({ saturates: true }),
  leaderEpoch: int32({ since: 3, default: -1, ignorable: true }),
  metadata: string(),
  commitTimestamp: int64({ saturates: true }),
  expireTimestamp: int64({ since: 1, until: 1, default: -1, ignorable: true, saturates: true }),
  topicId: uuid({ since: 4, tag: 0, default: ZERO_UUID, ignorable: true }),
  /** The topic's partition count when the group started in it, or 0; see added-partitions.ts. */
  firstPartitionCount: int32({ since: 4, tag: FIRST_COUNT_TAG, ignorable: true }),
  /** Kafka stores an expiry time in version 1, which has no tagged fields. */
  taggedExpireTimestamp: int64({
    since: 4,
    tag: EXPIRY_TAG,
    default: -1,
    ignorable: true,
    saturates: true,
  }),
})

export const groupMetadataKey = struct({ group: string() })

export const groupMetadataValue = struct({
  protocolType: string(),
  generation: int32(),
  protocol: nullableString(),
  leader: nullableString(),
  currentStateTimestamp: int64({ since: 2, default: -1, ignorable: true, saturates: true }),
  members: array({
    memberId: string(),
    groupInstanceId: nullableString({ since: 3, default: null, ignorable: true }),
    clientId: string(),
    clientHost: string(),
    rebalanceTimeout: int32({ since: 1, default: -1, ignorable: true }),
    sessionTimeout: int32(),
    subscription: bytes(),
    assignment: bytes(),
  }),
})

export type OffsetCommitValue = Omit<Infer<typeof offsetCommitValue>, 'taggedExpireTimestamp'>
export type GroupMetadataValue = Infer<typeof groupMetadataValue>

export interface OffsetCommitRecord {
  readonly type: 'offset-commit'
  readonly group: string
  readonly topic: string
  readonly partition: number
  /** Null for a tombstone. */
  readonly value: OffsetCommitValue | null
}

export interface GroupMetadataRecord {
  readonly type: 'group-metadata'
  readonly group: string
  /** Null for a tombstone. */
  readonly value: GroupMetadataValue | null
}

export type GroupRecord =
  OffsetCommitRecord | GroupMetadataRecord | ConsumerRecord | ShareGroupRecord

/** Returns the kind of group that a record describes. Newer kinds prefix their record types. */
export function kindOfRecord({ type }: GroupRecord): 'classic' | 'consumer' | 'share' {
  if (type.startsWith('consumer-')) return 'consumer'
  return type.startsWith('share-') ? 'share' : 'classic'
}

/** The value version that Kafka 4.3 writes. */
const GROUP_METADATA_VERSION = 3

const valuesUpTo4 = { prefix: 'version', versions: [0, 4], flexibleSince: 4 } as const
const offsetCommitKeys = defineRecord({
  name: 'OffsetCommitKey',
  id: OFFSET_COMMIT_TYPE,
  prefix: 'type',
  versions: [0, 0],
  schema: offsetCommitKey,
})
const offsetCommitValues = defineRecord({
  ...valuesUpTo4,
  name: 'OffsetCommitValue',
  schema: offsetCommitValue,
})
const groupMetadataKeys = defineRecord({
  name: 'GroupMetadataKey',
  id: GROUP_METADATA_TYPE,
  prefix: 'type',
  versions: [0, 0],
  schema: groupMetadataKey,
})
const groupMetadataValues = defineRecord({
  ...valuesUpTo4,
  name: 'GroupMetadataValue',
  schema: groupMetadataValue,
})

function encodeOffsetCommit(record: OffsetCommitRecord): RecordBytes {
  const key = offsetCommitKeys.encode(record)
  const { value } = record
  if (value === null) return { key, value: null }
  const taggedExpireTimestamp = value.expireTimestamp
  return { key, value: offsetCommitValues.encode({ ...value, taggedExpireTimestamp }) }
}

function encodeGroupMetadata(record: GroupMetadataRecord): RecordBytes {
  const key = groupMetadataKeys.encode(record)
  const { value } = record
  if (value === null) return { key, value: null }
  return { key, value: groupMetadataValues.encode(value, GROUP_METADATA_VERSION) }
}

function decodeOffsetCommit(key: Buffer, value: Buffer | null): OffsetCommitRecord | undefined {
  const { group, topic, partition } = offsetCommitKeys.decode(key)
  const decoded = value === null ? null : offsetCommitValues.decodeKnown(value)
  if (decoded === undefined) return undefined
  const expireTimestamp = decoded?.taggedExpireTimestamp ?? -1
  const whole = decoded && expireTimestamp !== -1 ? { ...decoded, expireTimestamp } : decoded
  return { type: 'offset-commit', group, topic, partition, value: whole }
}

function decodeGroupMetadata(key: Buffer, value: Buffer | null): GroupMetadataRecord | undefined {
  const { group } = groupMetadataKeys.decode(key)
  const decoded = value === null ? null : groupMetadataValues.decodeKnown(value)
  if (decoded === undefined) return undefined
  return { type: 'group-metadata', group, value: decoded }
}

/** Normalizes a legacy offset key to the current type, since both identify the same offset. */
export function keyOfThing(key: Buffer): Buffer {
  if (key.length < 2 || key.readInt16BE(0) !== LEGACY_OFFSET_COMMIT_TYPE) return key
  const newer = Buffer.from(key)
  newer.writeInt16BE(OFFSET_COMMIT_TYPE, 0)
  return newer
}

export const OFFSETS_TOPIC: InternalTopic = {
  name: '__consumer_offsets',
  settings: {
    partitions: 'offsets.topic.num.partitions',
    replicas: 'offsets.topic.replication.factor',
    segmentBytes: 'offsets.topic.segment.bytes',
  },
  maxMessageBytes: 16 * 1024 * 1024,
  keyOf: keyOfThing,
}

/** Decoding throws WireError if the bytes do not match their type and version. */
export const groupRecords: RecordCodec<GroupRecord> = {
  encode(record) {
    if (isConsumerRecord(record)) return encodeConsumerRecord(record)
    if (isShareGroupRecord(record)) return shareGroupRecords.encode(record)
    return record.type === 'offset-commit'
      ? encodeOffsetCommit(record)
      : encodeGroupMetadata(record)
  },
  decode(key, value) {
    if (key.length < 2) return undefined
    switch (key.readInt16BE(0)) {
      case LEGACY_OFFSET_COMMIT_TYPE:
      case OFFSET_COMMIT_TYPE:
        return decodeOffsetCommit(keyOfThing(key), value)
      case GROUP_METADATA_TYPE:
        return decodeGroupMetadata(key, value)
      default:
        return decodeConsumerRecord(key, value) ?? shareGroupRecords.decode(key, value)
    }
  },
}
