/**
 * What becomes of logs that the metadata do not give to this node: those that a start found, and
 * those of replicas that went elsewhere or whose topic was deleted.
 *
 * Invariants: a log that others have now is deleted only when all of them are in sync, and their
 * leader has committed what it has; a log of a topic that is not known only when the metadata say
 * that the topic was deleted. Else they may be older than the log, which is kept.
 */
import { Backoff } from '../base/backoff.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { Slices } from '../log/background.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { ListedLog, LogStore } from '../log/store.ts'
import type { MetadataDelta } from '../metadata/apply.ts'
import { type MetadataImage, type PartitionImage, topicById } from '../metadata/image.ts'
import { endOfLog, type LogEnd, type LogQuestion, NO_LOG } from './log-ends.ts'

/** Leaders are asked again after a time that doubles; at once when the metadata change. */
const ASK_AGAIN_MS = 50
const ASK_AGAIN_MAX_MS = 30_000
/** After so long a person should know of it. */
const SAID_AFTER_MS = 300_000

export interface DisownedLogsParts {
  readonly nodeId: number
  readonly store: LogStore
  readonly clock: Clock
  readonly logger: Logger
  /** The latest. */
  image(): MetadataImage
  /** This node has a replica with the log of that partition. */
  isHosted(topicId: string, partition: number): boolean
  isClosed(): boolean
  /** What another node has; undefined: it does not say. */
  ask(nodeId: number, questions: readonly LogQuestion[]): Promise<readonly LogEnd[] | undefined>
}

/** What a replica that was here until now knows of its log. */
export interface Departure {
  /** Nothing behind it was acknowledged to anybody. */
  readonly endOffset: number
  /** All below it was, for sure. */
  readonly committedEnd: number
  /** Of the leader that took over, if it was in sync; -1: not known. */
  readonly successorEpoch: number
}

/** A log that stays until others have what it has. */
interface KeptLog extends Departure {
  readonly topic: string
  readonly topicId: string
  readonly partition: number
  /** Of the record before `endOffset`. */
  readonly epoch: number
  readonly sinceMs: number
  isSaid: boolean
}

export class DisownedLogs {
  readonly #parts: DisownedLogsParts
  /** The logs that a start found; none any more when strays have been removed. */
  #found: ListedLog[] = []
  /** Their topic ids, by directory name, until strays are removed. */
  readonly #topicIds = new Map<string, string>()
  /** By topic id and index. */
  readonly #kept = new Map<string, KeptLog>()
  /** Others are to have them, and they could not be opened. */
  readonly #unreadable = new Set<string>()
  #deleted: { readonly list: readonly string[]; readonly ids: ReadonlySet<string> } = {
    list: [],
    ids: new Set(),
  }
  #timer: Timer | undefined
  readonly #backoff = new Backoff(ASK_AGAIN_MS, ASK_AGAIN_MAX_MS)
  #asking: Promise<void> | undefined

  constructor(parts: DisownedLogsParts) {
    this.#parts = parts
  }

  /** Logs that wait until others have what they have. */
  get keptCount(): number {
    return this.#kept.size
  }

  /** Before any log is made: what the store has listed. */
  look(): void {
    this.#found = this.#parts.store.listed()
    for (const { topic, partition, topicId } of this.#found) {
      if (topicId !== undefined) this.#topicIds.set(`${topic}-${partition}`, topicId)
    }
  }

  /** The log on disk is that of another topic of this name. */
  isOfAnother(topic: { readonly name: string; readonly id: string }, partition: number): boolean {
    const found = this.#topicIds.get(`${topic.name}-${partition}`)
    return found !== undefined && found !== topic.id
  }

  /**
   * Logs of which the image knows nothing. Not before this process is registered: until then the
   * image may be older than the logs, and not have the topic yet.
   */
  async removeStrays(): Promise<void> {
    const { nodeId, logger, store } = this.#parts
    const slices = new Slices(this.#parts.clock)
    for (const { topic, partition, topicId: found } of this.#found.splice(0)) {
      if (slices.isOver()) await slices.rest()
      const image = this.#parts.image()
      const named = image.topics.get(topic)
      // Names of topics stay: with the id of another one it is the file that is wrong.
      const owner = found === undefined ? undefined : topicById(image, found)
      const topicId = owner === undefined || owner.name === topic ? found : undefined
      const isOurs = named?.partitions[partition]?.replicas.includes(nodeId) === true
      // Without its id a log can't be told from one of an earlier topic of that name: keep it.
      if (isOurs && (topicId === undefined || topicId === named?.id)) continue
      if (topicId !== undefined && this.#parts.isHosted(topicId, partition)) continue
      if (this.#parts.isClosed()) return
      if (topicId !== undefined && owner?.partitions[partition] !== undefined) {
        const log = store.get(topic, partition)
        if (log !== undefined) await this.leave(topicId, log)
        else this.#unreadable.add(keyOf(topicId, partition)) // the next start looks again
      } else if (topicId !== undefined && this.#isDeleted(topicId)) {
        logger.info('The log of a topic that was deleted is removed.', { topic, partition })
        await this.#remove(topic, partition)
      } else await this.#setAside(topic, partition)
    }
    this.#topicIds.clear()
  }

  /** The metadata say so. */
  #isDeleted(topicId: string): boolean {
    const { deletedTopicIds } = this.#parts.image()
    if (this.#deleted.list !== deletedTopicIds) {
      this.#deleted = { list: deletedTopicIds, ids: new Set(deletedTopicIds) }
    }
    return this.#deleted.ids.has(topicId)
  }

  /** Other nodes are to have the partition. */
  async leave(topicId: string, log: PartitionLog, departure?: Departure): Promise<void> {
    const { clock, store } = this.#parts
    const { topic, partition, logStartOffset } = log
    const { committedEnd = 0, successorEpoch = -1 } = departure ?? {}
    const endOffset = Math.min(departure?.endOffset ?? log.logEndOffset, log.logEndOffset)
    if (endOffset <= logStartOffset) {
      await this.#remove(topic, partition)
      return
    }
    store.retire(topic, partition)
    const epoch = log.epochForOffset(endOffset - 1)
    const sinceMs = clock.monotonicMs()
    const known = { epoch, endOffset, committedEnd, successorEpoch }
    const kept = { topic, topicId, partition, ...known, sinceMs, isSaid: false }
    this.#kept.set(keyOf(topicId, partition), kept)
    this.#askSoon()
  }

  /** The partition is this node's again: its log goes on, if it is still there. */
  takeBack(topicId: string, partition: number): void {
    const key = keyOf(topicId, partition)
    const kept = this.#kept.get(key)
    if (kept === undefined) return
    this.#kept.delete(key)
    this.#parts.store.reinstate(kept.topic, partition)
  }

  isKept(topicId: string, partition: number): boolean {
    return this.#kept.has(keyOf(topicId, partition))
  }

  /** For other nodes that ask. */
  endOf(topicId: string, partition: number): LogEnd {
    const key = keyOf(topicId, partition)
    if (this.#unreadable.has(key)) return { ...NO_LOG, state: 'UNREADABLE' }
    const log = this.keptLog(topicId, partition)
    return log === undefined ? NO_LOG : endOfLog(log)
  }

  keptLog(topicId: string, partition: number): PartitionLog | undefined {
    const kept = this.#kept.get(keyOf(topicId, partition))
    return kept && this.#parts.store.retired(kept.topic, partition)
  }

  /** What is kept may go when the metadata of its partition change. */
  apply({ changedPartitions }: MetadataDelta): void {
    if (this.#kept.size === 0 || changedPartitions.size === 0) return
    const isNews = ({ topicId, partition }: KeptLog) =>
      changedPartitions.get(topicId)?.has(partition) === true
    if ([...this.#kept.values()].some(isNews)) this.#askSoon()
  }

  #askSoon(): void {
    this.#backoff.reset()
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#asking === undefined) this.#schedule(0)
  }

  #schedule(delayMs: number): void {
    if (this.#kept.size === 0 || this.#parts.isClosed()) return
    this.#timer = this.#parts.clock.after(delayMs, () => {
      this.#timer = undefined
      this.#asking = this.#ask().finally(() => {
        this.#asking = undefined
        this.#schedule(this.#backoff.next())
      })
    })
  }

  async #ask(): Promise<void> {
    const byLeader = new Map<number, KeptLog[]>()
    for (const kept of this.#kept.values()) {
      const image = this.#imageOf(kept)
      if (image === undefined || !isWhole(image)) continue
      const others = byLeader.get(image.leader)
      if (others === undefined) byLeader.set(image.leader, [kept])
      else others.push(kept)
    }
    const asked = [...byLeader].map(([leaderId, logs]) => this.#askOne(leaderId, logs))
    await Promise.all(asked)
    for (const kept of this.#kept.values()) this.#sayMaybe(kept)
  }

  async #askOne(leaderId: number, logs: readonly KeptLog[]): Promise<void> {
    const { logger } = this.#parts
    const ends = await this.#parts.ask(leaderId, logs)
    for (const [at, kept] of logs.entries()) {
      const { topic, topicId, partition, endOffset } = kept
      if (this.#parts.isClosed()) return
      // It may have come back to this node meanwhile, or its topic be gone.
      if (this.#kept.get(keyOf(topicId, partition)) !== kept) continue
      const image = this.#imageOf(kept)
      const end = ends?.[at]
      if (image === undefined || end === undefined || !isWhole(image)) continue
      const standing = compare(kept, end, image.leaderEpoch)
      if (standing === 'unknown') continue
      this.#kept.delete(keyOf(topicId, partition))
      if (standing === 'covered') {
        logger.debug('A log that other nodes have now is removed.', { topic, partition })
        await this.#remove(topic, partition)
        continue
      }
      const message =
        'A log with records that its leader lacks is set aside (*-stray): see odradek topic restore.'
      logger.error(message, { topic, partition, endOffset, leader: leaderId })
      await this.#letGo(topic, partition, this.#parts.store.setAside(topic, partition))
    }
  }

  #imageOf({ topicId, partition }: KeptLog): PartitionImage | undefined {
    return topicById(this.#parts.image(), topicId)?.partitions[partition]
  }

  #sayMaybe(kept: KeptLog): void {
    const { clock, logger } = this.#parts
    if (kept.isSaid || clock.monotonicMs() - kept.sinceMs < SAID_AFTER_MS) return
    kept.isSaid = true
    const { topic, partition } = kept
    const { leader, isr, replicas } = this.#imageOf(kept) ?? {}
    const message = 'A log that was moved away is kept until all new replicas are in sync.'
    logger.warn(message, { topic, partition, leader, isr, replicas })
  }

  /** `deleted`: the metadata say so; `missing`: these metadata do not have it. */
  onTopicGone(
    topic: { readonly name: string; readonly id: string },
    partition: number,
    why: 'deleted' | 'missing',
  ): Promise<void> {
    this.#kept.delete(keyOf(topic.id, partition))
    return why === 'deleted'
      ? this.#remove(topic.name, partition)
      : this.#setAside(topic.name, partition)
  }

  #remove(topic: string, partition: number): Promise<void> {
    return this.#letGo(topic, partition, this.#parts.store.delete(topic, partition))
  }

  #setAside(topic: string, partition: number): Promise<void> {
    const { store, logger } = this.#parts
    const log = store.get(topic, partition) ?? store.retired(topic, partition)
    const isEmpty = log !== undefined && log.logEndOffset === log.logStartOffset
    if (isEmpty) return this.#remove(topic, partition)
    const message =
      'A log whose topic is not known is set aside (*-stray): odradek topic restore has more.'
    logger.warn(message, { topic, partition })
    return this.#letGo(topic, partition, store.setAside(topic, partition))
  }

  /** A disk that refuses is no reason to end: what is left of the log, the next start removes. */
  async #letGo(topic: string, partition: number, removal: Promise<void>): Promise<void> {
    try {
      await removal
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#parts.logger.warn('A log that is here no longer could not be removed for good.', {
        topic,
        partition,
        error: error.message,
      })
    }
  }

  /** An answer that comes later changes nothing. */
  close(): void {
    this.#timer?.cancel()
  }
}

/** The replicas that the metadata want are those that there are, and all are in sync. */
function isWhole({ leader, isr, replicas, addingReplicas, removingReplicas }: PartitionImage) {
  const isSettled = addingReplicas.length === 0 && removingReplicas.length === 0
  return leader >= 0 && isSettled && isr.length === replicas.length
}

/** Does a leader have all that a log has? Its in-sync replicas have all below its watermark. */
function compare(
  kept: Pick<KeptLog, 'epoch' | keyof Departure>,
  leader: LogEnd,
  leaderEpoch: number,
): 'covered' | 'lacking' | 'unknown' {
  // Another one by now, or one that does not know yet that it leads.
  if (leader.state !== 'LEADING' || leader.leaderEpoch < leaderEpoch) return 'unknown'
  // The kept log may have the only intact copy of the leader's corrupt range.
  if (leader.isCorrupt) return 'unknown'
  const isSame = leader.epoch === kept.epoch && leader.endOffset >= kept.endOffset
  // A replica in sync has all that was committed: what it lacks was still on its way.
  const isSuccessor = leader.leaderEpoch === kept.successorEpoch
  if (!isSame && !(isSuccessor && leader.endOffset >= kept.committedEnd)) return 'lacking'
  const wanted = Math.min(kept.endOffset, leader.endOffset)
  return leader.highWatermark >= wanted ? 'covered' : 'unknown'
}

const keyOf = (topicId: string, partition: number) => `${topicId}/${partition}`
