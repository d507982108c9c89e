/**
 * The records of `__share_group_state` in Kafka's format. A share-partition's state is its latest
 * snapshot plus the updates after it. All updates have the same key, so the topic is not compacted.
 */

import { defineRecord } from '../../../base/wire/record.ts'
import { array, type Infer, int32, int64, string, struct, uuid } from '../../../base/wire/schema.ts'
import type { InternalTopic } from '../coordinator.ts'
import type { RecordCodec } from '../shard.ts'
import { keyStates } from './key-positions.ts'
import { permits } from './rate-window.ts'
import { stateBatches } from './state-batches.ts'

const SNAPSHOT_TYPE = 0
const UPDATE_TYPE = 1

const shareKey = struct({ groupId: string(), topicId: uuid(), partition: int32() })

const snapshotValue = struct({
  snapshotEpoch: int32(),
  stateEpoch: int32(),
  leaderEpoch: int32(),
  startOffset: int64(),
  deliveryCompleteCount: int32({ tag: 0, default: -1 }),
  createTimestamp: int64(),
  writeTimestamp: int64(),
  stateBatches,
  /** The permits that count towards the rate limit, in the state of `WHOLE_TOPIC`. */
  rateWindow: array(permits, { tag: 100 }),
  keyStates: keyStates(101),
})

const updateValue = struct({
  snapshotEpoch: int32(),
  leaderEpoch: int32(),
  startOffset: int64(),
  deliveryCompleteCount: int32({ tag: 0, default: -1 }),
  stateBatches,
  keyStates: keyStates(101),
})

/** Identifies a share-partition: one partition as one share group consumes it. */
export type ShareKey = Readonly<Infer<typeof shareKey>>
export type SnapshotValue = Infer<typeof snapshotValue>

export type ShareStateRecord =
  | { readonly type: 'snapshot'; readonly key: ShareKey; readonly value: SnapshotValue | null }
  | { readonly type: 'update'; readonly key: ShareKey; readonly value: Infer<typeof updateValue> }

/** Returns Kafka's coordinator key, which selects the partition of the state topic. */
export function keyText({ groupId, topicId, partition }: ShareKey): string {
  return `${groupId}:${topicId}:${partition}`
}

const keys = { prefix: 'type', versions: [0, 0], schema: shareKey } as const
const values = { prefix: 'version', versions: [0, 0], flexibleSince: 0 } as const
const snapshotKeys = defineRecord({ ...keys, name: 'ShareSnapshotKey', id: SNAPSHOT_TYPE })
const updateKeys = defineRecord({ ...keys, name: 'ShareUpdateKey', id: UPDATE_TYPE })
const snapshots = defineRecord({ ...values, name: 'ShareSnapshotValue', schema: snapshotValue })
const updates = defineRecord({ ...values, name: 'ShareUpdateValue', schema: updateValue })

export const SHARE_STATE_TOPIC: InternalTopic = {
  name: '__share_group_state',
  settings: {
    partitions: 'share.coordinator.state.topic.num.partitions',
    replicas: 'share.coordinator.state.topic.replication.factor',
    segmentBytes: 'share.coordinator.state.topic.segment.bytes',
    minInsyncReplicas: 'share.coordinator.state.topic.min.isr',
  },
  maxMessageBytes: 16 * 1024 * 1024,
  isPruned: true,
  hasNoTable: true,
  keyOf: (key) => key,
}

export const shareStateRecords: RecordCodec<ShareStateRecord> = {
  encode({ type, key, value }) {
    if (type === 'update') return { key: updateKeys.encode(key), value: updates.encode(value) }
    return { key: snapshotKeys.encode(key), value: value && snapshots.encode(value) }
  },
  decode(key, bytes) {
    const type = key.length < 2 ? undefined : key.readInt16BE(0)
    if (type === SNAPSHOT_TYPE) {
      const value = bytes && snapshots.decodeKnown(bytes)
      if (value === undefined) return undefined
      return { type: 'snapshot', key: snapshotKeys.decode(key), value }
    }
    if (type !== UPDATE_TYPE || bytes === null) return undefined
    const value = updates.decodeKnown(bytes)
    return value && { type: 'update', key: updateKeys.decode(key), value }
  },
}
