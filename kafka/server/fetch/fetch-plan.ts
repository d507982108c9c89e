/**
 * Plans the response that a fetch would get now. For each partition, the result is an error, a
 * number of record bytes, a preferred read replica, or nothing. Planning reads no records, so it
 * can be repeated whenever something changes.
 *
 * Followers serve only consumers that send a rack (KIP-392). Other consumers reach a follower
 * through stale metadata and are sent to the leader. An offset outside a follower's log may still
 * be in the leader's, so it also gets NOT_LEADER_OR_FOLLOWER: OFFSET_OUT_OF_RANGE would make many
 * clients reset their position.
 */

import { assert } from '../../../base/assert.ts'
import { CorruptionError } from '../../../base/errors.ts'
import {
  INCONSISTENT_TOPIC_ID,
  KAFKA_STORAGE_ERROR,
  NONE,
  NOT_LEADER_OR_FOLLOWER,
  OFFSET_NOT_AVAILABLE,
  OFFSET_OUT_OF_RANGE,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { ReadPlan } from '../../../storage/log/partition-log.ts'
import type { DataPort, Isolation, PartitionPort, TopicPort } from '../../broker.ts'
import type { ClientPermissions } from '../../client-permissions.ts'
import { type FetchEntries, FetchEntry, IncludedEntries, NO_ROW } from './fetch-entries.ts'
import type { SessionWatch } from './session-watch.ts'

/** Maximum size of a partition's response fields, excluding records and aborted transactions. */
const PARTITION_BYTES = 112
/** Allowance for the header, the fixed fields and a few node endpoints. */
const RESPONSE_BYTES = 256
/** Stands for the record bytes of a partition that was planned after the response was full. */
const NOT_LOCATED = -1

export interface PlanLimits {
  readonly usesTopicIds: boolean
  readonly isolation: Isolation
  /** The consumer's rack, or '' if unknown. */
  readonly rack: string
  readonly listener: string
  /** Limit on all records together. The first batch is returned even if it is larger. */
  maxBytes: number
  /** Omit partitions that have not changed since the session's last response (KIP-227). */
  readonly isIncremental: boolean
  /** Chooses the partitions of an incremental fetch to evaluate. Without it, all are evaluated. */
  readonly watch: SessionWatch | undefined
  /** The monotonic time. */
  readonly nowMs: number
  /** An error code to return for every partition, or 0. */
  readonly refusal: number
  /** The consumer's permissions. */
  readonly permissions: ClientPermissions
}

/**
 * Number of entries whose lookup is cached until they are encoded. The rest are looked up again.
 */
export const KEPT_ENTRIES = 128

export class FetchPlanner {
  /** The partitions to include in the response. */
  readonly included = new IncludedEntries()
  /** Total size of the planned records. */
  recordBytes = 0
  /** An upper bound on the response size, excluding aborted transactions. */
  responseBytes = 0
  /** True if the response must not be delayed: it is full, or has an error or a redirect. */
  isUrgent = false
  isCold = false
  /** Lookups on the thread pool. The plan lacks their partitions, and must be made again. */
  readonly lookups: Promise<void>[] = []
  /** The bytes that are reserved for the partitions of `lookups`. */
  #reservedBytes = 0
  /** No more records fit, so the remaining partitions are not looked up in their logs. */
  #isFull = false
  readonly #data: DataPort
  readonly #kept: FetchEntry[] = [new FetchEntry()]
  readonly #spare = new FetchEntry()
  #lastKey = ''
  #lastTopic: TopicPort | undefined

  constructor(data: DataPort) {
    this.#data = data
  }

  plan(entries: FetchEntries, limits: PlanLimits, mayPrefetch = false): void {
    const { included } = this
    included.begin(entries)
    this.recordBytes = 0
    this.responseBytes = RESPONSE_BYTES
    this.isUrgent = false
    this.isCold = false
    if (this.lookups.length > 0) this.lookups.length = 0
    this.#reservedBytes = 0
    this.#isFull = false
    this.#lastKey = ''
    const due = limits.watch?.take(limits, limits.nowMs)
    if (due !== undefined) {
      for (let i = 0; i < due.length; i++) this.#planRow(due[i]!, limits, mayPrefetch)
    } else {
      for (let row = entries.first; row !== NO_ROW; row = entries.after(row)) {
        this.#planRow(row, limits, mayPrefetch)
      }
    }
    this.#lastTopic = undefined
  }

  #planRow(row: number, limits: PlanLimits, mayPrefetch: boolean): void {
    const { included } = this
    const entry = this.#entry(included.count)
    included.entries.load(row, entry)
    const hasRoom = !this.#isFull
    const hasRecords = this.#evaluate(entry, limits)
    if (hasRecords && hasRoom) this.#want(entry, limits, mayPrefetch)
    if (isUrgent(entry.error) || isRedirected(entry)) this.isUrgent = true
    const isIncluded = !limits.isIncremental || hasChanges(entry)
    limits.watch?.settle(row, entry.partition, hasRecords || isIncluded)
    if (!isIncluded) return
    included.add(row, entry.topicKey, hasRoom ? entry.wantedBytes : NOT_LOCATED)
    this.responseBytes += PARTITION_BYTES + entry.wantedBytes + 3 * entry.topicKey.length
  }

  /** Returns the entry object for included partition `i`. */
  #entry(i: number): FetchEntry {
    if (i >= KEPT_ENTRIES) return this.#spare
    const kept = this.#kept[i] ?? new FetchEntry()
    this.#kept[i] = kept
    return kept
  }

  /** Returns planned entry `i`. Valid only in the event loop iteration that made the plan. */
  entryAt(i: number, limits: PlanLimits): FetchEntry {
    assert(i < this.included.count)
    if (i < KEPT_ENTRIES) return this.#kept[i]!
    this.loadEntry(this.included, i, limits, this.#spare)
    return this.#spare
  }

  /** Fills `entry` with planned partition `i`, revalidated against the current state. */
  loadEntry(included: IncludedEntries, i: number, limits: PlanLimits, entry: FetchEntry): void {
    const wantedBytes = included.wantedBytesAt(i)
    included.entries.load(included.rowAt(i), entry)
    this.#lastKey = ''
    if (this.#evaluate(entry, limits) && wantedBytes !== NOT_LOCATED) locate(entry)
    this.#lastTopic = undefined
    if (wantedBytes > 0 && entry.readableBytes > 0 && entry.plan!.firstBatchBytes <= wantedBytes) {
      entry.wantedBytes = wantedBytes
      entry.plan!.limitTo(wantedBytes)
    }
  }

  /** Resolves the partitions of `entries`. Their plan had no errors, so all are hosted here. */
  partitionsOf(entries: FetchEntries, usesTopicIds: boolean): PartitionPort[] {
    const partitions = new Array<PartitionPort>(entries.size)
    this.#lastKey = ''
    let row = entries.first
    for (let i = 0; i < partitions.length; i++) {
      const topic = this.#find(entries.keyOf(row), usesTopicIds)
      const partition = topic?.partitions[entries.indexOf(row)]
      assert(partition !== undefined)
      partitions[i] = partition
      row = entries.after(row)
    }
    this.#lastTopic = undefined
    return partitions
  }

  /** Drops the references to the planned partitions. */
  forget(): void {
    const last = Math.min(this.included.count, this.#kept.length - 1)
    for (let i = 0; i <= last; i++) this.#kept[i]!.forget()
    this.#spare.forget()
  }

  /** Returns true if the partition has records for the consumer. */
  #evaluate(entry: FetchEntry, limits: PlanLimits): boolean {
    entry.readableBytes = 0
    entry.wantedBytes = 0
    entry.divergingEpoch = -1
    entry.preferredReplica = -1
    entry.partition = undefined
    entry.error = limits.refusal
    if (entry.error === 0) entry.error = this.#resolve(entry, limits)
    if (entry.error !== 0) return false
    const partition = hosted(entry)
    entry.error = partition.reads.checkReader(entry.leaderEpoch, limits.rack !== '')
    if (entry.error === 0) entry.error = compareEpochs(entry)
    if (entry.error !== 0 || entry.divergingEpoch !== -1) return false
    entry.limitOffset = partition.reads.readLimit(limits.isolation)
    const { fetchOffset } = entry
    if (fetchOffset < partition.earliestOffset || fetchOffset > partition.logEndOffset) {
      entry.error = outOfRange(entry)
      return false
    }
    entry.preferredReplica = this.#preferredReplica(entry, limits)
    if (entry.preferredReplica !== -1) return false
    if (fetchOffset < entry.limitOffset) return true
    // A new leader's high watermark may be below one that the client has already seen.
    if (!partition.reads.isWatermarkKnown) entry.error = OFFSET_NOT_AVAILABLE
    return false
  }

  /** Returns a replica that is closer to the consumer and reachable on its listener, or -1. */
  #preferredReplica(entry: FetchEntry, { rack, listener }: PlanLimits): number {
    if (rack === '') return -1
    const nodeId = hosted(entry).reads.preferredReplica(rack, entry.fetchOffset)
    return nodeId === -1 || this.#data.endpoint(nodeId, listener) === undefined ? -1 : nodeId
  }

  #find(topicKey: string, usesTopicIds: boolean): TopicPort | undefined {
    if (topicKey !== this.#lastKey) {
      this.#lastKey = topicKey
      this.#lastTopic = usesTopicIds ? this.#data.topicById(topicKey) : this.#data.topic(topicKey)
    }
    return this.#lastTopic
  }

  /** Resolves the partition. Returns an error code, including when it is not hosted here. */
  #resolve(entry: FetchEntry, { usesTopicIds, permissions }: PlanLimits): number {
    const topic = this.#find(entry.topicKey, usesTopicIds)
    const name = usesTopicIds ? topic?.name : entry.topicKey
    if (name !== undefined && !permissions.check('read', 'topic', name)) {
      return TOPIC_AUTHORIZATION_FAILED
    }
    entry.topic = topic
    if (topic === undefined)
      return usesTopicIds ? this.#unknownIdError(entry) : UNKNOWN_TOPIC_OR_PARTITION
    entry.topicName = topic.name
    if (entry.index < 0 || entry.index >= topic.partitionCount) return UNKNOWN_TOPIC_OR_PARTITION
    entry.partition = topic.partitions[entry.index]
    return entry.partition === undefined ? NOT_LEADER_OR_FOLLOWER : NONE
  }

  /**
   * Returns the error for an unknown topic ID, depending on whether the ID was never resolved, the
   * topic was deleted, or it was recreated under the same name.
   */
  #unknownIdError(entry: FetchEntry): number {
    if (entry.topicName === '') return UNKNOWN_TOPIC_ID
    return this.#data.topic(entry.topicName) === undefined
      ? UNKNOWN_TOPIC_OR_PARTITION
      : INCONSISTENT_TOPIC_ID
  }

  /** Allocates the entry's part of the response size limit. */
  #want(entry: FetchEntry, { maxBytes, isolation }: PlanLimits, mayPrefetch: boolean): void {
    const lookup = mayPrefetch
      ? hosted(entry).reads.prefetch?.(entry.fetchOffset, isolation)
      : undefined
    if (lookup !== undefined) {
      this.lookups.push(lookup)
      this.#reservedBytes += entry.maxBytes
      this.#isFull = this.recordBytes + this.#reservedBytes >= maxBytes
      return
    }
    locate(entry)
    if (entry.readableBytes === 0) return
    const { firstBatchBytes, isInTier, spansSegments } = entry.plan!
    const takesFirst = this.recordBytes === 0
    const limitBytes = Math.max(0, Math.min(entry.maxBytes, maxBytes - this.recordBytes))
    let wantedBytes = Math.min(entry.readableBytes, limitBytes)
    if (wantedBytes < firstBatchBytes) wantedBytes = takesFirst ? firstBatchBytes : 0
    this.#isFull = this.recordBytes + Math.max(wantedBytes, firstBatchBytes) >= maxBytes
    entry.wantedBytes = wantedBytes
    this.recordBytes += wantedBytes
    entry.plan!.limitTo(wantedBytes)
    if (wantedBytes > 0 && entry.plan!.isCold) this.isCold = true
    // Waiting for `minBytes` would throttle a backlog. Of a tier, only the cached part is counted,
    // and a streamed response ends with its segment.
    const isBehind =
      entry.readableBytes > wantedBytes || spansSegments || (wantedBytes > 0 && isInTier)
    if (this.#isFull || isBehind) this.isUrgent = true
  }
}

/** Locates the fetch offset in the log and determines how much can be read. */
function locate(entry: FetchEntry): void {
  entry.plan ??= new ReadPlan()
  const { plan } = entry
  hosted(entry).reads.locate(entry.fetchOffset, entry.limitOffset, plan)
  entry.error = locateError(entry, plan)
  if (entry.error === 0) entry.readableBytes = Math.max(plan.availableBytes, plan.firstBatchBytes)
}

/** Maps a read plan's error to a client error, and reports corruption to the partition. */
function locateError(entry: FetchEntry, plan: ReadPlan): number {
  if (plan.error === NONE) return NONE
  if (plan.error === OFFSET_OUT_OF_RANGE) return outOfRange(entry)
  const partition = hosted(entry)
  const name = `${partition.topic}-${partition.index}`
  partition.reads.onCorruption(new CorruptionError(name, `cannot read offset ${entry.fetchOffset}`))
  return KAFKA_STORAGE_ERROR
}

/**
 * Checks whether the log diverges from what the client last read (KIP-320). If it does, the client
 * gets the diverging epoch instead of records.
 */
function compareEpochs(entry: FetchEntry): number {
  if (entry.lastFetchedEpoch < 0) return NONE
  const partition = hosted(entry)
  const { epoch, endOffset } = partition.reads.endOffsetForEpoch(entry.lastFetchedEpoch)
  if (epoch === -1 || endOffset === -1) return outOfRange(entry)
  if (entry.fetchOffset < partition.earliestOffset) return outOfRange(entry)
  if (epoch < entry.lastFetchedEpoch || endOffset < entry.fetchOffset) {
    if (!partition.reads.isSureOfEnd) return NOT_LEADER_OR_FOLLOWER
    entry.divergingEpoch = epoch
    entry.divergingEndOffset = endOffset
  }
  return NONE
}

/** Only a leader that is certain of its log end offset may return OFFSET_OUT_OF_RANGE. */
function outOfRange(entry: FetchEntry): number {
  const partition = hosted(entry)
  const isLeader = partition.reads.checkReader(-1) !== NOT_LEADER_OR_FOLLOWER
  return isLeader && partition.reads.isSureOfEnd ? OFFSET_OUT_OF_RANGE : NOT_LEADER_OR_FOLLOWER
}

/**
 * Returns true if the error must be sent immediately. A fetch with OFFSET_NOT_AVAILABLE can wait,
 * because the high watermark will be known shortly.
 */
function isUrgent(error: number): boolean {
  return error !== NONE && error !== OFFSET_NOT_AVAILABLE
}

/** Returns true if the consumer must switch to another replica or truncate its position. */
function isRedirected(entry: FetchEntry): boolean {
  return entry.divergingEpoch !== -1 || entry.preferredReplica !== -1
}

function hosted(entry: FetchEntry): PartitionPort {
  assert(entry.partition !== undefined, 'an entry without an error has a partition')
  return entry.partition
}

/** Returns true if the partition has anything that the session has not been sent yet. */
function hasChanges(entry: FetchEntry): boolean {
  if (entry.error !== 0 || entry.wantedBytes > 0 || isRedirected(entry)) return true
  const partition = hosted(entry)
  return (
    partition.highWatermark !== entry.toldHighWatermark ||
    partition.earliestOffset !== entry.toldLogStartOffset
  )
}
