/**
 * Gives the groups their saved positions in a restored topic, before any client can read it. The
 * controller sends each group's positions to its coordinator, and repeats that until it succeeds.
 */

import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { COORDINATOR_NOT_AVAILABLE, errorName, NONE } from '../../base/wire/errors.ts'
import { OFFSETS_TOPIC } from '../../kafka/coordinator/group/records.ts'
import { truncateKeys } from '../../kafka/coordinator/share/key-positions.ts'
import { INITIALIZE, operation, RESET, WRITE } from '../../kafka/coordinator/share/operations.ts'
import { CHECKPOINT_GROUP } from '../../kafka/coordinator/share/queue/queue-partition.ts'
import { truncateBatches } from '../../kafka/coordinator/share/state-batches.ts'
import { leaderOf, type TopicImage, topicById } from '../../kafka/metadata/image/image.ts'
import { awaitsPositions } from '../../kafka/metadata/tier/restores.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { allOf, Slots } from '../../storage/log/concurrency.ts'
import { type BackupDeps, failed, type RestoredPositions } from './calls.ts'
import type { SavedOffset, SavedShare, SavedTopic } from './catalog.ts'

/** Keeps a call far below the size limit, even with long metadata and many batches. */
const POSITIONS_PER_CALL = 64
const CONCURRENT_CALLS = 8

export type PositionDeps = Pick<BackupDeps, 'member' | 'partitions' | 'coordinators'>

/** Returns the node that coordinates a group. Rejects with Unavailable. */
export async function coordinatorOf({ member, coordinators }: PositionDeps, groupId: string) {
  if (!member.quorum.image.topics.has(OFFSETS_TOPIC.name)) await coordinators.offsetsTopic.create()
  const { image } = member.quorum
  const partitions = image.topics.get(OFFSETS_TOPIC.name)?.partitions
  const nodeId = partitions && leaderOf(image, partitions[partitionOf(groupId, partitions.length)]!)
  if (nodeId !== undefined && nodeId >= 0) return nodeId
  throw new Unavailable(COORDINATOR_NOT_AVAILABLE, `Group ${groupId} has no coordinator`)
}

/** Runs on the controller. Rejects with Unavailable. */
export async function sendPositions(deps: BackupDeps, topicId: string, saved: SavedTopic) {
  const groups = new Map<string, { offsets: SavedOffset[]; shares: SavedShare[] }>()
  const of = ({ groupId }: { groupId: string }) => {
    return groups.getOrInsertComputed(groupId, () => ({ offsets: [], shares: [] }))
  }
  for (const offset of saved.offsets) of(offset).offsets.push(offset)
  for (const share of saved.shares) of(share).shares.push(share)
  const send = async (groupId: string, { offsets, shares }: Omit<RestoredPositions, 'topicId'>) => {
    const nodeId = await coordinatorOf(deps, groupId)
    for (let at = 0; at < Math.max(offsets.length, shares.length); at += POSITIONS_PER_CALL) {
      const some = <T>(all: readonly T[]) => all.slice(at, at + POSITIONS_PER_CALL)
      const request = { topicId, offsets: some(offsets), shares: some(shares) }
      await deps.calls.call(nodeId, 'restorePositions', request)
    }
  }
  const slots = new Slots(CONCURRENT_CALLS)
  await allOf([...groups].map((group) => slots.run(() => send(...group))))
}

/** Runs on the coordinator of the one group that the positions belong to. */
export async function restorePositions(deps: PositionDeps, topics: readonly RestoredPositions[]) {
  const { groups, shares } = deps.coordinators
  const { groupId } = (topics[0]!.offsets[0] ?? topics[0]!.shares[0])!
  // A late call must not move a group that has begun to read the topic.
  const waitingTopic = (topicId: string): TopicImage => {
    const topic = topicById(deps.partitions.image, topicId)
    if (awaitsPositions(topic)) return topic!
    throw failed(`The coordinator of group ${groupId} does not know the restored topic yet`)
  }
  const check = (errorCode: number) => {
    if (errorCode === NONE) return
    throw failed(`Cannot restore the position of group ${groupId}: ${errorName(errorCode)}`)
  }
  const endOf = ({ partitions }: TopicImage, partition: number) => {
    const { mirrorId, source } = partitions[partition]!.restore!
    return mirrorId ? Number.MAX_SAFE_INTEGER : source.endOffset
  }
  const committed = topics.flatMap(({ topicId, offsets }) => {
    const topic = waitingTopic(topicId)
    const partitions = offsets.map(({ partition, offset, metadata }) => ({
      partitionIndex: partition,
      committedOffset: Math.min(offset, endOf(topic, partition)),
      // Java's consumer waits without an error if this is above the partition's epoch.
      committedLeaderEpoch: -1,
      committedMetadata: metadata,
    }))
    return partitions.length > 0 ? { name: topic.name, topicId, partitions } : []
  })
  if (committed.length > 0) check(await groups.restoreOffsets(groupId, committed))
  const restoreShare = async (topicId: string, { partition, ...saved }: SavedShare) => {
    const perform = async (kind: number, fields: Parameters<typeof operation>[2]) => {
      waitingTopic(topicId)
      const key = { groupId, topicId, partition }
      const { errorCode, stateEpoch } = await shares.calls.perform(operation(kind, key, fields))
      check(errorCode)
      return stateEpoch
    }
    const endOffset = endOf(waitingTopic(topicId), partition)
    const startOffset = Math.min(saved.startOffset, endOffset)
    const batches = truncateBatches(saved.batches, endOffset)
    // A member that has joined since the topic was created may already have a state.
    const initial = await perform(INITIALIZE, { startOffset })
    const stateEpoch = await perform(RESET, { stateEpoch: initial, startOffset })
    const unlocked = batches.map((batch) => ({ ...batch, holder: '' }))
    const keyStates = (saved.keyStates ?? []).map((keys) => ({
      ...truncateKeys(keys, endOffset),
      previousId: 0,
    }))
    await perform(WRITE, { stateEpoch, startOffset, batches: unlocked, keyStates })
  }
  const restoreShares = async ({ topicId, shares: saved }: RestoredPositions) => {
    await allOf(saved.map((share) => restoreShare(topicId, share)))
    if (groupId === CHECKPOINT_GROUP) return
    check(await groups.share.adoptTopic(groupId, waitingTopic(topicId).name))
  }
  await allOf(topics.filter((topic) => topic.shares.length > 0).map(restoreShares))
}
