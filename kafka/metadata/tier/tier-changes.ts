/**
 * The controller's decisions about tiers. It fences uploads: it accepts a change only from the
 * current leader, and a new range only as the successor of the current one.
 */

import {
  FENCED_LEADER_EPOCH,
  INVALID_CONFIG,
  INVALID_UPDATE_VERSION,
  NONE,
  STALE_BROKER_EPOCH,
  UNKNOWN_TOPIC_ID,
} from '../../../base/wire/errors.ts'
import {
  array,
  type Infer,
  int16,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../../../base/wire/schema.ts'
import { emptyRange, type TierPointer } from '../../../storage/tier/format.ts'
import type { Decision, View } from '../controller/decision.ts'
import { isTiered, type MetadataImage, type PartitionImage, topicById } from '../image/image.ts'
import { type MetadataRecord, partitionChangeRecord } from '../image/records.ts'
import { defineNodeApi } from '../partitions/replica-apis.ts'
import { restoreRecord } from './restores.ts'
import { storedRange } from './tier-records.ts'

const leader = {
  brokerId: int32(),
  brokerEpoch: int64(),
  topicId: uuid(),
  partitionIndex: int32(),
  leaderEpoch: int32(),
}
const response = struct({ errorCode: int16() })

/** See `TierChange` in storage/tier/tiering.ts. */
export const changeTier = defineNodeApi({
  key: 10_020,
  name: 'ChangeTier',
  request: struct({
    ...leader,
    recoveryId: string(),
    earliestOffset: int64(),
    /** At most one element. */
    replacements: array({ version: int64(), range: storedRange }),
  }),
  response,
})

/** Sent by a leader once all records of a backup are committed in its partition. */
export const finishRestore = defineNodeApi({
  key: 10_021,
  name: 'FinishRestore',
  request: struct(leader),
  response,
})

type FromLeader = Infer<typeof finishRestore.request>

const rejected = (errorCode: number): Decision<number> => ({ records: [], result: errorCode })

/** Returns the partition, or an error code if the request is not from its current leader. */
function ledPartition(image: MetadataImage, request: FromLeader): PartitionImage | number {
  const { brokerId, brokerEpoch, topicId, partitionIndex, leaderEpoch } = request
  if (image.brokers.get(brokerId)?.epoch !== brokerEpoch) return STALE_BROKER_EPOCH
  const partition = topicById(image, topicId)?.partitions[partitionIndex]
  if (partition === undefined) return UNKNOWN_TOPIC_ID
  const isCurrent = partition.leader === brokerId && partition.leaderEpoch === leaderEpoch
  return isCurrent ? partition : FENCED_LEADER_EPOCH
}

/** Starts a new epoch with the same leader, which then takes up its role afresh. */
const newEpoch = (topicId: string, { index, leader }: PartitionImage): MetadataRecord =>
  partitionChangeRecord(topicId, index, { leader })

export function decideTierChange(
  { image, nextOffset }: View,
  request: Infer<typeof changeTier.request>,
): Decision<number> {
  const { topicId, partitionIndex: partitionId, recoveryId } = request
  const partition = ledPartition(image, request)
  if (typeof partition === 'number') return rejected(partition)
  if (!isTiered(image, image.topicNames.get(topicId)!)) return rejected(INVALID_CONFIG)
  if (recoveryId !== (image.recoveryId ?? '')) return rejected(FENCED_LEADER_EPOCH)
  const old = partition.tier
  const [replacement] = request.replacements
  if (replacement !== undefined && replacement.version !== (old?.version ?? -1)) {
    return rejected(INVALID_UPDATE_VERSION)
  }
  const base = replacement ? { version: nextOffset, range: replacement.range, recoveryId } : old
  if (base === undefined) return rejected(INVALID_UPDATE_VERSION)
  const { startOffset, endOffset } = base.range
  const earliestOffset = Math.max(old?.earliestOffset ?? 0, request.earliestOffset, startOffset)
  const isEmptied = earliestOffset >= endOffset && earliestOffset > startOffset
  const emptied = isEmptied && { version: nextOffset, range: emptyRange(earliestOffset) }
  const pointer: TierPointer = { ...base, earliestOffset, ...emptied }
  const records: MetadataRecord[] = [{ type: 'TierRecord', topicId, partitionId, ...pointer }]
  // After a forced recovery, the leader compares its log with the adopted manifest before it opens.
  if (old !== undefined && pointer.recoveryId !== old.recoveryId) {
    records.push(newEpoch(topicId, partition))
  }
  return { records, result: NONE }
}

/** The new epoch makes the leader open the partition for its coordinator or its queue. */
export function decideFinishRestore({ image }: View, request: FromLeader): Decision<number> {
  const { topicId, partitionIndex } = request
  const partition = ledPartition(image, request)
  if (typeof partition === 'number') return rejected(partition)
  const { restore } = partition
  if (restore?.stage !== 'copying') return rejected(INVALID_UPDATE_VERSION)
  const source = { ...restore.source, parts: [] }
  const done = restoreRecord(topicId, partitionIndex, { ...restore, stage: 'done', source })
  return { records: [done, newEpoch(topicId, partition)], result: NONE }
}
