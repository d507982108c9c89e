/** The records of consumer groups (KIP-848) in `__consumer_offsets`, in Kafka's format. */
import { defineRecord, type RecordType } from '../../../../base/wire/record.ts'
import {
  array,
  bytes,
  type Field,
  type Infer,
  int8,
  int32,
  int64,
  nullableString,
  type Struct,
  string,
  struct,
  uuid,
} from '../../../../base/wire/schema.ts'
import type { RecordBytes } from '../../shard.ts'

const groupKey = struct({ group: string() })
const memberKey = struct({ group: string(), memberId: string() })
const regexKey = struct({ group: string(), regex: string() })

const groupValue = struct({
  epoch: int32(),
  metadataHash: int64({ tag: 0, default: 0, saturates: true }),
})

const memberValue = struct({
  instanceId: nullableString(),
  rackId: nullableString(),
  clientId: string(),
  clientHost: string(),
  subscribedTopicNames: array(string()),
  subscribedTopicRegex: nullableString(),
  rebalanceTimeoutMs: int32(),
  serverAssignor: nullableString(),
  classicMemberMetadata: struct(
    {
      sessionTimeoutMs: int32(),
      supportedProtocols: array({ name: string(), metadata: bytes() }),
    },
    { nullable: true, tag: 0 },
  ),
})

const targetEpochValue = struct({
  assignmentEpoch: int32(),
  assignmentTimestamp: int64({ tag: 0, default: 0, saturates: true }),
})

const targetValue = struct({
  topicPartitions: array({ topicId: uuid(), partitions: array(int32()) }),
})

const partitionsWithEpochs = array({
  topicId: uuid(),
  partitions: array(int32()),
  assignmentEpochs: array(int32(), { nullable: true, tag: 0 }),
})

const assignmentValue = struct({
  memberEpoch: int32(),
  previousMemberEpoch: int32(),
  state: int8(),
  assignedPartitions: partitionsWithEpochs,
  partitionsPendingRevocation: partitionsWithEpochs,
})

const regexValue = struct({
  topics: array(string()),
  version: int64({ saturates: true }),
  timestamp: int64({ saturates: true }),
})

function layout<K extends Struct, V extends Struct>(id: number, key: K & Field, value: V & Field) {
  const common = { name: `consumer group record ${id}`, versions: [0, 0] } as const
  return {
    key: defineRecord<K>({ ...common, id, prefix: 'type', schema: key }),
    value: defineRecord<V>({ ...common, prefix: 'version', flexibleSince: 0, schema: value }),
  }
}

const LAYOUTS = {
  'consumer-group': layout(3, groupKey, groupValue),
  'consumer-member': layout(5, memberKey, memberValue),
  'consumer-target-epoch': layout(6, groupKey, targetEpochValue),
  'consumer-target': layout(7, memberKey, targetValue),
  'consumer-assignment': layout(8, memberKey, assignmentValue),
  'consumer-regex': layout(16, regexKey, regexValue),
}

type Layouts = typeof LAYOUTS
type Type = keyof Layouts
type Decoded<R extends { decode(buffer: Buffer): unknown }> = ReturnType<R['decode']>

/** The fields of the key, and the value, which is null for a tombstone. */
export type ConsumerRecord = {
  [T in Type]: Decoded<Layouts[T]['key']> & {
    readonly type: T
    readonly value: Decoded<Layouts[T]['value']> | null
  }
}[Type]

export type MemberMetadata = Infer<typeof memberValue>
export type AssignmentValue = Infer<typeof assignmentValue>

const TYPES = new Map(Object.entries(LAYOUTS).map(([type, { key }]) => [key.id, type as Type]))

export function isConsumerRecord(record: { readonly type: string }): record is ConsumerRecord {
  return record.type in LAYOUTS
}

export function encodeConsumerRecord(record: ConsumerRecord): RecordBytes {
  const { key, value } = LAYOUTS[record.type] as Record<'key' | 'value', RecordType>
  return { key: key.encode(record), value: record.value && value.encode(record.value) }
}

/** Returns undefined for another type or an unknown version. Throws WireError. */
export function decodeConsumerRecord(
  key: Buffer,
  bytes: Buffer | null,
): ConsumerRecord | undefined {
  const type = TYPES.get(key.readInt16BE(0))
  if (type === undefined) return undefined
  // The copy keeps the decoded byte fields from retaining the whole buffer that the log has read.
  const value = bytes && LAYOUTS[type].value.decodeKnown(Buffer.from(bytes))
  if (value === undefined) return undefined
  return { ...LAYOUTS[type].key.decode(key), type, value } as ConsumerRecord
}
