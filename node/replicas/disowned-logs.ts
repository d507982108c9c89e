/**
 * Handles logs that the metadata does not assign to this node: those found at startup, those of
 * reassigned replicas, and those of deleted topics.
 *
 * Invariants: a reassigned log is deleted only when all new replicas are in sync and their leader
 * has committed and verified its records, except for those that are in quarantine. The log of an
 * unknown topic is deleted only if the metadata records the topic's deletion. Otherwise the
 * metadata may be older than the log, so the log is kept.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Timer } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import { Slices } from '../../base/slices.ts'
import type { MetadataDelta } from '../../kafka/metadata/image/apply.ts'
import { type PartitionImage, topicById } from '../../kafka/metadata/image/image.ts'
import { divergenceOffset } from '../../replication/follower/truncation.ts'
import { type ReadRange, type Verdict, verifyCopy } from '../../replication/repair/donors.ts'
import { noCopy } from '../../replication/repair/range-copy.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ignoreStorageError } from '../../storage/log/shortage.ts'
import type { ListedLog } from '../../storage/log/store/store.ts'
import type { Departure, KeptLog } from './kept-log.ts'
import { endOfLog, type LogEnd, NO_LOG } from './log-ends.ts'
import type { ReplicaContext } from './replica-context.ts'
import { isUnclaimed, type ReplicaSlots } from './replica-slots.ts'

/** Leaders are polled with exponential backoff, and immediately when the metadata changes. */
const POLL_BACKOFF_MS = 50
const POLL_BACKOFF_MAX_MS = 30_000
/** A leader verifies for this long in each poll, so that its disk has pauses for other work. */
const VERIFY_MS = POLL_BACKOFF_MS
/** A warning is logged for a log that has been kept this long. */
const WARN_AFTER_MS = 300_000

export interface DisownedLogsDeps extends ReplicaContext {
  readonly slots: ReplicaSlots
  isClosed(): boolean
}

export class DisownedLogs {
  readonly #deps: DisownedLogsDeps
  /** The logs found at startup. Empty once stray logs have been removed. */
  #found: ListedLog[] = []
  /** Topic IDs of those logs by directory name, until stray logs are removed. */
  readonly #topicIds = new Map<string, string>()
  #deleted: { readonly list: readonly string[]; readonly ids: ReadonlySet<string> } = {
    list: [],
    ids: new Set(),
  }
  #timer: Timer | undefined
  readonly #backoff = new Backoff(POLL_BACKOFF_MS, POLL_BACKOFF_MAX_MS)
  #asking: Promise<void> | undefined

  constructor(deps: DisownedLogsDeps) {
    this.#deps = deps
  }

  /** Records the logs that the store found. Must be called before any log is created. */
  scan(): void {
    this.#found = this.#deps.store.listed()
    for (const { topic, partition, topicId } of this.#found) {
      if (topicId !== undefined) this.#topicIds.set(`${topic}-${partition}`, topicId)
    }
  }

  /** Whether the log on disk belongs to another topic with the same name. */
  isOfAnother(topic: { readonly name: string; readonly id: string }, partition: number): boolean {
    const found = this.#topicIds.get(`${topic.name}-${partition}`)
    return found !== undefined && found !== topic.id
  }

  /**
   * Removes logs that the image does not assign to this node. Must wait until this process is
   * registered: until then the image may be older than the logs and lack their topics.
   */
  async removeStrays(): Promise<void> {
    const { nodeId, logger, store, slots } = this.#deps
    const slices = new Slices(this.#deps.clock)
    for (const { topic, partition, topicId: found } of this.#found.splice(0)) {
      if (slices.isOver()) await slices.rest()
      const image = this.#deps.image()
      const named = image.topics.get(topic)
      // Topics are never renamed, so if the log's topic ID belongs to a topic with another name,
      // the log's partition.metadata file is wrong and the ID is ignored.
      const owner = found === undefined ? undefined : topicById(image, found)
      // Mutation test: trust-overwritten-topic-id
      const topicId = owner === undefined || owner.name === topic ? found : undefined
      const isOurs = named?.partitions[partition]?.replicas.includes(nodeId) === true
      // Keep a log that is assigned to this node. One without a topic ID is kept too, although it
      // could belong to an earlier topic with the same name.
      if (isOurs && (topicId === undefined || topicId === named?.id)) continue
      if (topicId !== undefined && !isUnclaimed(slots.get(topicId, partition))) continue
      if (this.#deps.isClosed()) return
      if (topicId !== undefined && owner?.partitions[partition] !== undefined) {
        const log = store.get(topic, partition)
        if (log !== undefined) await this.leave(topicId, log)
        else slots.apply(topicId, partition, { type: 'strand' })
      } else if (topicId !== undefined && this.#isDeleted(topicId)) {
        logger.info('Deleting the log of a deleted topic', {
          event: 'replica.stray_deleted',
          topic,
          partition,
        })
        await this.#remove(topic, partition)
      } else await this.#quarantine(topic, partition)
    }
    this.#topicIds.clear()
  }

  /** Whether the metadata records the topic's deletion. */
  #isDeleted(topicId: string): boolean {
    const { deletedTopicIds } = this.#deps.image()
    if (this.#deleted.list !== deletedTopicIds) {
      this.#deleted = { list: deletedTopicIds, ids: new Set(deletedTopicIds) }
    }
    // Mutation test: unknown-topic-deleted
    return this.#deleted.ids.has(topicId)
  }

  /** Retires the log of a partition that was reassigned to other nodes. */
  async leave(topicId: string, log: PartitionLog, departure?: Departure): Promise<void> {
    const { clock, store, slots } = this.#deps
    const { topic, partition, logStartOffset } = log
    const { committedEnd = 0, successorEpoch = -1 } = departure ?? {}
    const endOffset = Math.min(departure?.endOffset ?? log.logEndOffset, log.logEndOffset)
    // Mutation test: delete-moved-log
    if (endOffset <= logStartOffset) {
      slots.apply(topicId, partition, { type: 'vacate' })
      await this.#remove(topic, partition)
      return
    }
    store.retire(topic, partition)
    const epoch = log.epochForOffset(endOffset - 1)
    const sinceMs = clock.monotonicMs()
    const known = { epoch, endOffset, committedEnd, successorEpoch }
    const progress = { sinceMs, verifiedOffset: logStartOffset, hasWarned: false }
    const kept = { log, topic, topicId, partition, ...known, ...progress }
    slots.apply(topicId, partition, { type: 'keep', kept })
    this.#askSoon()
  }

  /** Handles another node's log end query. */
  endOf(topicId: string, partition: number): LogEnd {
    const slot = this.#deps.slots.get(topicId, partition)
    if (slot.state === 'stranded') return { ...NO_LOG, state: 'UNREADABLE' }
    return slot.state === 'kept' ? endOfLog(slot.kept.log) : NO_LOG
  }

  keptLog(topicId: string, partition: number): PartitionLog | undefined {
    const slot = this.#deps.slots.get(topicId, partition)
    return slot.state === 'kept' ? slot.kept.log : undefined
  }

  /** Checks kept logs again when the metadata of their partitions changes. */
  apply({ changedPartitions }: MetadataDelta): void {
    if (this.#deps.slots.kept.size === 0 || changedPartitions.size === 0) return
    const isChanged = ({ topicId, partition }: KeptLog) =>
      changedPartitions.get(topicId)?.has(partition) === true
    if (this.#deps.slots.kept.values().some(isChanged)) this.#askSoon()
  }

  #askSoon(): void {
    this.#backoff.reset()
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#asking === undefined) this.#schedule(0)
  }

  #schedule(delayMs: number): void {
    if (this.#deps.slots.kept.size === 0 || this.#deps.isClosed()) return
    this.#timer = this.#deps.clock.after(delayMs, () => {
      this.#timer = undefined
      this.#asking = this.#ask().finally(() => {
        this.#asking = undefined
        this.#schedule(this.#backoff.next())
      })
    })
  }

  async #ask(): Promise<void> {
    const stable = [...this.#deps.slots.kept.values()].filter((kept) => {
      const image = this.#imageOf(kept)
      return image !== undefined && isStable(image)
    })
    const byLeader = Map.groupBy(stable, (kept) => this.#imageOf(kept)!.leader)
    await Promise.all([...byLeader].map(([leaderId, logs]) => this.#askOne(leaderId, logs)))
    for (const kept of this.#deps.slots.kept.values()) this.#warnIfOverdue(kept)
  }

  async #askOne(leaderId: number, logs: readonly KeptLog[]): Promise<void> {
    const ends = await this.#deps.askLogEnds(leaderId, logs)
    const read = this.#limitedReads(leaderId)
    for (const [at, kept] of logs.entries()) {
      const { topic, topicId, partition } = kept
      if (this.#deps.isClosed()) return
      if (!this.#isCurrent(kept)) continue
      const image = this.#imageOf(kept)
      const end = ends?.[at]
      if (image === undefined || end === undefined || !isStable(image)) continue
      const coverage = compare(kept, end, image.leaderEpoch)
      if (coverage === 'unknown' || (coverage === 'lacking' && this.#stepBack(kept, end))) continue
      if (coverage === 'covered') {
        const isWanted = () => {
          return !this.#deps.isClosed() && this.#isCurrent(kept) && this.#imageOf(kept) === image
        }
        if ((await verifyAtLeader(kept, read, isWanted)) !== 'intact' || !isWanted()) continue
      }
      if (coverage === 'lacking' || kept.hasDiverged === true) {
        await this.#quarantineLacked(kept, leaderId, coverage === 'covered')
        continue
      }
      this.#deps.slots.apply(topicId, partition, { type: 'vacate' })
      this.#deps.logger.debug('Deleting a reassigned log whose records the new replicas have', {
        event: 'replica.reassigned_log_deleted',
        topic,
        partition,
      })
      await this.#remove(topic, partition)
    }
  }

  /** Reads fail once they have taken `VERIFY_MS` together, and the next poll then follows soon. */
  #limitedReads(leaderId: number): ReadRange {
    const { clock, readRange } = this.#deps
    let spentMs = 0
    return async (range) => {
      if (spentMs >= VERIFY_MS) {
        this.#backoff.reset()
        return noCopy('UNAVAILABLE')
      }
      const startMs = clock.monotonicMs()
      const copy = await readRange(leaderId, range)
      spentMs += clock.monotonicMs() - startMs
      return copy
    }
  }

  /** False if the partition has returned to this node or been deleted in the meantime. */
  #isCurrent(kept: KeptLog): boolean {
    const slot = this.#deps.slots.get(kept.topicId, kept.partition)
    return slot.state === 'kept' && slot.kept === kept
  }

  /** Goes on with the part that the leader may have. Returns false if there is none. */
  #stepBack(kept: KeptLog, leader: LogEnd): boolean {
    const { log, topicId, partition } = kept
    const endOffset = divergenceOffset(log, leader)
    if (endOffset <= log.logStartOffset || endOffset >= kept.endOffset) return false
    const shorter = { endOffset, epoch: log.epochForOffset(endOffset - 1), hasDiverged: true }
    this.#deps.slots.apply(topicId, partition, { type: 'keep', kept: { ...kept, ...shorter } })
    this.#backoff.reset()
    return true
  }

  /** Copies the end that the leader lacks. If that is impossible, the whole log is renamed. */
  async #quarantineLacked(kept: KeptLog, leader: number, hasPrefix: boolean): Promise<void> {
    const { log, topic, topicId, partition, endOffset } = kept
    const { store, logger, isClosed } = this.#deps
    const isWanted = () => this.#isCurrent(kept) && !isClosed()
    const copy = hasPrefix
      ? await log.work.copyToQuarantine(endOffset, isWanted).catch(ignoreStorageError)
      : undefined
    if (!isWanted()) return
    this.#deps.slots.apply(topicId, partition, { type: 'vacate' })
    const message =
      'Quarantining the records of a reassigned log (*-stray) that the new leader is missing; ' +
      'see odradek topic append'
    logger.error(message, {
      event: 'replica.reassigned_log_quarantined',
      topic,
      partition,
      offset: copy?.fromOffset ?? log.logStartOffset,
      endOffset: log.logEndOffset,
      leader,
    })
    if (copy !== undefined) await this.#remove(topic, partition)
    else await this.#awaitRemoval(topic, partition, store.quarantine(topic, partition))
  }

  #imageOf({ topicId, partition }: KeptLog): PartitionImage | undefined {
    return topicById(this.#deps.image(), topicId)?.partitions[partition]
  }

  #warnIfOverdue(kept: KeptLog): void {
    const { clock, logger } = this.#deps
    if (kept.hasWarned || clock.monotonicMs() - kept.sinceMs < WARN_AFTER_MS) return
    kept.hasWarned = true
    const { topic, partition } = kept
    const { leader, isr, replicas } = this.#imageOf(kept) ?? {}
    const message =
      'Keeping a reassigned log until its replicas are in sync and the leader has verified its copy'
    logger.warn(message, {
      event: 'replica.reassigned_log_kept',
      topic,
      partition,
      leader,
      isr,
      replicas,
    })
  }

  /**
   * Deletes the log if the metadata records the topic's deletion (`why` is 'deleted'), or
   * quarantines it if the topic is merely absent from the metadata ('missing').
   */
  onTopicGone(
    topic: { readonly name: string; readonly id: string },
    partition: number,
    why: 'deleted' | 'missing',
  ): Promise<void> {
    const kept = this.keptLog(topic.id, partition)
    this.#deps.slots.apply(topic.id, partition, { type: 'vacate' })
    return why === 'deleted'
      ? this.#remove(topic.name, partition)
      : this.#quarantine(topic.name, partition, kept)
  }

  #remove(topic: string, partition: number): Promise<void> {
    return this.#awaitRemoval(topic, partition, this.#deps.store.delete(topic, partition))
  }

  #quarantine(topic: string, partition: number, kept?: PartitionLog): Promise<void> {
    const { store, logger } = this.#deps
    const log = store.get(topic, partition) ?? kept
    const isEmpty = log !== undefined && log.logEndOffset === log.logStartOffset
    if (isEmpty) return this.#remove(topic, partition)
    const message =
      'Quarantining a log (*-stray) whose topic is not in the metadata; see odradek topic append'
    logger.warn(message, { event: 'replica.stray_quarantined', topic, partition })
    return this.#awaitRemoval(topic, partition, store.quarantine(topic, partition))
  }

  /** A storage error is not fatal here: the next start removes what is left of the log. */
  async #awaitRemoval(topic: string, partition: number, removal: Promise<void>): Promise<void> {
    try {
      await removal
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#deps.logger.warn('Failed to remove a log that is no longer assigned to this node', {
        event: 'replica.removal_failed',
        topic,
        partition,
        error: error.message,
      })
    }
  }

  /** Responses that arrive after this call are ignored. */
  close(): void {
    this.#timer?.cancel()
  }
}

/** A leader knows of corruption only after reading the records, and forgets it in a restart. */
function verifyAtLeader(kept: KeptLog, read: ReadRange, isWanted: () => boolean): Promise<Verdict> {
  const { topicId, partition, verifiedOffset: fromOffset, endOffset: toOffset } = kept
  const readOn: ReadRange = (rest) => {
    kept.verifiedOffset = rest.fromOffset
    return read(rest)
  }
  return verifyCopy({ topicId, partition, fromOffset, toOffset }, readOn, isWanted)
}

/** Whether the partition has a leader, no reassignment in progress, and a full ISR. */
function isStable({ leader, isr, replicas, addingReplicas, removingReplicas }: PartitionImage) {
  const isSettled = addingReplicas.length === 0 && removingReplicas.length === 0
  // Mutation test: delete-before-in-sync
  return leader >= 0 && isSettled && isr.length === replicas.length
}

/**
 * Checks whether the new leader has all records of a kept log below its high watermark, which means
 * that every in-sync replica has them too.
 */
function compare(
  kept: Pick<KeptLog, 'epoch' | keyof Departure>,
  leader: LogEnd,
  leaderEpoch: number,
): 'covered' | 'lacking' | 'unknown' {
  // Leadership has moved, or the node does not know yet that it leads.
  if (leader.state !== 'LEADING' || leader.leaderEpoch < leaderEpoch) return 'unknown'
  // The kept log may have the only intact copy of the leader's corrupt range.
  if (leader.isCorrupt) return 'unknown'
  const isSame = leader.epoch === kept.epoch && leader.endOffset >= kept.endOffset
  // An in-sync successor has all committed records, so anything it lacks was uncommitted.
  const isSuccessor = leader.leaderEpoch === kept.successorEpoch
  // Mutation test: delete-diverged-log
  if (!isSame && !(isSuccessor && leader.endOffset >= kept.committedEnd)) return 'lacking'
  const wanted = Math.min(kept.endOffset, leader.endOffset)
  return leader.highWatermark >= wanted ? 'covered' : 'unknown'
}
