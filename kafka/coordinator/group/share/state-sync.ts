/**
 * Makes the share coordinator's states match a share group's topics. The group first records which
 * topics are being initialized or deleted, so a failover never leaks state: the next request for
 * the group resumes the work.
 *
 * Invariant: a deletion or reset names the state epoch that it saw before the group confirmed its
 * intent. If it arrives late, it cannot affect a newer state.
 */
import {
  COORDINATOR_NOT_AVAILABLE,
  GROUP_ID_NOT_FOUND,
  NONE,
} from '../../../../base/wire/errors.ts'
import { response } from '../../decision.ts'
import type { Shard } from '../../shard.ts'
import {
  DELETE,
  INITIALIZE,
  NO_START_OFFSET,
  operation,
  RESET,
  type ShareStateClient,
  SUMMARIZE,
} from '../../share/operations.ts'
import type { ShareKey } from '../../share/records.ts'
import type { Groups } from '../groups.ts'
import type { GroupRecord } from '../records.ts'
import { type ShareGroup, type ShareTopic, sequence } from './share-group.ts'

export type GroupShard = Shard<Groups, GroupRecord>

/** Each method resolves with 0 or with an error code for the client. */
export class StateSync {
  readonly #states: ShareStateClient
  readonly #running = new Map<ShareGroup, Promise<number>>()

  constructor(states: ShareStateClient) {
    this.#states = states
  }

  /** Starts to synchronize the group, unless that is unnecessary or already in progress. */
  start(shard: GroupShard, group: ShareGroup): Promise<number> | undefined {
    let running = this.#running.get(group)
    if (running === undefined && (group.isChanging || !group.isVerified)) {
      running = this.#run(shard, group).finally(() => this.#running.delete(group))
      this.#running.set(group, running)
    }
    return running
  }

  /** Completes all changes that the group has recorded so far. */
  async finish(shard: GroupShard, group: ShareGroup): Promise<number> {
    await this.#running.get(group)
    return (await this.start(shard, group)) ?? NONE
  }

  /** Replaces the state of a share-partition, provided that the group is still empty. */
  reset(shard: GroupShard, group: ShareGroup, key: ShareKey, startOffset: number): Promise<number> {
    return this.#replace(shard, group, key, { kind: RESET, startOffset })
  }

  async #run(shard: GroupShard, group: ShareGroup): Promise<number> {
    const { topics } = group
    const error = await confirmGroup(shard, group)
    if (error !== NONE) return error
    const results = await Promise.all(
      [...topics].map(async ([topicId, topic]) => {
        const exists = () => shard.state?.cluster.topicById(topicId) !== undefined
        const errorCode = exists() ? await this.#syncTopic(shard, group, topicId, topic) : NONE
        return { topicId, topic, errorCode }
      }),
    )
    const done = results.filter(({ errorCode }) => errorCode === NONE)
    const stored = await shard.perform<number>((groups) => {
      if (groups.share.get(group.groupId) !== group) return response(COORDINATOR_NOT_AVAILABLE)
      const next = new Map(group.topics)
      let isChanged = false
      for (const { topicId, topic } of done) {
        const now = next.get(topicId)
        if (now === undefined || (!topic.isDeleting && now.initialized >= topic.requested)) continue
        if (topic.isDeleting) next.delete(topicId)
        else next.set(topicId, { ...now, initialized: topic.requested })
        group.createdTopics.delete(topicId)
        isChanged = true
      }
      return { records: isChanged ? [group.topicsRecord(next)] : [], response: NONE }
    }, Number)
    if (done.length < results.length) return COORDINATOR_NOT_AVAILABLE
    group.isVerified = true
    return stored
  }

  async #syncTopic(shard: GroupShard, group: ShareGroup, topicId: string, topic: ShareTopic) {
    const { initialized, requested, isDeleting } = topic
    const partitions = sequence(isDeleting || !group.isVerified ? 0 : initialized, requested)
    const errors = await Promise.all(
      partitions.map(async (partition) => {
        const key = { groupId: group.groupId, topicId, partition }
        if (isDeleting) return this.#replace(shard, group, key, { kind: DELETE })
        // A partition that is newer than the subscription starts at its first record.
        const isNewer = initialized > 0 || group.createdTopics.has(topicId)
        const startOffset = isNewer ? 0 : NO_START_OFFSET
        return (await this.#states.perform(operation(INITIALIZE, key, { startOffset }))).errorCode
      }),
    )
    return errors.find((error) => error !== NONE) ?? NONE
  }

  async #replace(
    shard: GroupShard,
    group: ShareGroup,
    key: ShareKey,
    { kind, startOffset = NO_START_OFFSET }: { kind: number; startOffset?: number },
  ): Promise<number> {
    const isDeleted = (error: number) => kind === DELETE && error === GROUP_ID_NOT_FOUND
    const { errorCode, stateEpoch } = await this.#states.perform(operation(SUMMARIZE, key))
    if (errorCode !== NONE) return isDeleted(errorCode) ? NONE : COORDINATOR_NOT_AVAILABLE
    const error = await confirmGroup(shard, group)
    if (error !== NONE) return error
    const result = await this.#states.perform(operation(kind, key, { stateEpoch, startOffset }))
    const isDone = result.errorCode === NONE || isDeleted(result.errorCode)
    return isDone ? NONE : COORDINATOR_NOT_AVAILABLE
  }
}

/** Returns 0 once the group's current state is replicated, if this node still coordinates it. */
function confirmGroup(shard: GroupShard, group: ShareGroup): Promise<number> | number {
  return shard.read(
    (groups) => (groups.share.get(group.groupId) === group ? NONE : COORDINATOR_NOT_AVAILABLE),
    Number,
  )
}
