/**
 * The records of share groups in `__consumer_offsets`, in Kafka's format. The target assignment is
 * not stored, because it follows from the members' subscriptions.
 */
import { defineRecord, type RecordType } from '../../../../base/wire/record.ts'
import {
  array,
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
import type { RecordCodec } from '../../shard.ts'

const groupKey = struct({ groupId: string() })
const memberKey = struct({ groupId: string(), memberId: string() })

const memberValue = struct({
  rackId: nullableString(),
  clientId: string(),
  clientHost: string(),
  subscribedTopicNames: array(string()),
})

/** The tag of Odradek's own field is high, to avoid collisions with Kafka's tags. */
const EPOCH_TIMESTAMP_TAG = 10_000

const groupValue = struct({
  epoch: int32(),
  metadataHash: int64({ saturates: true }),
  epochTimestamp: int64({ tag: EPOCH_TIMESTAMP_TAG, saturates: true }),
})

const assignmentValue = struct({
  memberEpoch: int32(),
  previousMemberEpoch: int32(),
  state: int8(),
  assignedPartitions: array({ topicId: uuid(), partitions: array(int32()) }),
})

const topicPartitions = array({ topicId: uuid(), topicName: string(), partitions: array(int32()) })

const partitionsValue = struct({
  initializingTopics: topicPartitions,
  initializedTopics: topicPartitions,
  deletingTopics: array({ topicId: uuid(), topicName: string() }),
})

export type MemberValue = Infer<typeof memberValue>
export type AssignmentValue = Infer<typeof assignmentValue>
export type PartitionsValue = Infer<typeof partitionsValue>

/** A null value is a tombstone. */
export type ShareGroupRecord = { readonly group: string } & (
  | { readonly type: 'share-group'; readonly value: Infer<typeof groupValue> | null }
  | { readonly type: 'share-partitions'; readonly value: PartitionsValue | null }
  | { readonly type: 'share-member'; readonly memberId: string; readonly value: MemberValue | null }
  | {
      readonly type: 'share-assignment'
      readonly memberId: string
      readonly value: AssignmentValue | null
    }
)

function layout(id: number, name: string, key: Struct & Field, value: Struct & Field) {
  const common = { versions: [0, 0] } as const
  const keys: RecordType = defineRecord({
    ...common,
    name: `${name}Key`,
    id,
    prefix: 'type',
    schema: key,
  })
  const values: RecordType = defineRecord({
    ...common,
    name: `${name}Value`,
    prefix: 'version',
    flexibleSince: 0,
    schema: value,
  })
  return { keys, values }
}

const LAYOUTS = {
  'share-member': layout(10, 'ShareGroupMemberMetadata', memberKey, memberValue),
  'share-group': layout(11, 'ShareGroupMetadata', groupKey, groupValue),
  'share-assignment': layout(14, 'ShareGroupCurrentMemberAssignment', memberKey, assignmentValue),
  'share-partitions': layout(15, 'ShareGroupStatePartitionMetadata', groupKey, partitionsValue),
}

const TYPES = new Map(Object.entries(LAYOUTS).map(([type, one]) => [one.keys.id, { type, ...one }]))

export function isShareGroupRecord(record: { readonly type: string }): record is ShareGroupRecord {
  return record.type in LAYOUTS
}

export const shareGroupRecords: RecordCodec<ShareGroupRecord> = {
  encode(record) {
    const { keys, values } = LAYOUTS[record.type]
    const key = keys.encode({ ...record, groupId: record.group })
    return { key, value: record.value && values.encode(record.value) }
  },
  decode(key, bytes) {
    const known = TYPES.get(key.readInt16BE(0))
    const value = bytes && known?.values.decodeKnown(bytes)
    if (known === undefined || value === undefined) return undefined
    const { groupId: group, ...others } = known.keys.decode(key) as Infer<typeof groupKey>
    return { type: known.type, group, ...others, value } as ShareGroupRecord
  },
}
