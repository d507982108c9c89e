/**
 * Implements Raft storage on top of the metadata log, its snapshots and the quorum state file.
 *
 * Invariants: each entry is one record batch, byte-identical on every member. A snapshot covers
 * everything below the log start offset. A log that is shorter than it is known to have been is
 * corrupt and is not opened.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { CorruptionError, isShortage, isUnreadable, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { METADATA_BATCH_BYTES_MAX } from '../../../base/size-limits.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  CONTROL_KRAFT_VOTERS,
  CONTROL_LEADER_CHANGE,
  isControlAt,
  lastOffsetDeltaAt,
  leaderEpochAt,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatch } from '../../../base/wire/batch/records.ts'
import { errorName, KAFKA_STORAGE_ERROR } from '../../../base/wire/errors.ts'
import type { Entry, EntryKind, SnapshotId } from '../../../raft/messages.ts'
import {
  type MembershipAt,
  type RaftStorage,
  type Snapshot,
  StorageFull,
  type StoredState,
  type TermStart,
  type Vote,
} from '../../../raft/storage.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../../storage/log/config.ts'
import { LogShared } from '../../../storage/log/files/shared-resources.ts'
import { PartitionLog, ReadPlan } from '../../../storage/log/partition-log.ts'
import type { LogProbe } from '../../../storage/log/probe.ts'
import { ShortageRetries } from '../../../storage/log/shortage.ts'
import { Reserve } from '../../../storage/log/store/reserve.ts'
import { readControlRecord } from './control-records.ts'
import { NO_VOTE, QuorumState } from './quorum-state.ts'
import { Checkpoints, type LoadedCheckpoint } from './snapshot-files.ts'

export const METADATA_TOPIC = '__cluster_metadata'
export const METADATA_LOG = `${METADATA_TOPIC}-0`

const READ_BYTES = 1024 * 1024

/** The metadata log has no retention or compaction, and is fsynced before entries take effect. */
const METADATA_LOG_CONFIG: LogConfig = {
  ...DEFAULT_LOG_CONFIG,
  segmentBytes: 64 * 1024 * 1024,
  isDeleted: false,
  isCompacted: false,
  retentionMs: -1,
  retentionBytes: -1,
  maxMessageBytes: METADATA_BATCH_BYTES_MAX,
  timestampAfterMaxMs: Number.MAX_SAFE_INTEGER,
  flush: 'group',
}

export interface RaftLogOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: LogProbe
  readonly maybe: (name: string) => boolean
  /** Contains `quorum-state` and the log's directory. */
  readonly directory: string
}

export class RaftLog implements RaftStorage {
  readonly state: StoredState
  readonly log: PartitionLog
  /** The contents of the newest snapshot at startup. */
  readonly loaded: LoadedCheckpoint | undefined
  /**
   * Retries writes of votes and snapshots while disk space or file descriptors are lacking. The log
   * retries its own writes.
   */
  readonly retries: ShortageRetries
  /** Increases before and after each truncation. */
  generation = 0
  /** Called when a read finds corruption, before it throws. */
  onCorrupt: (offset: number) => void = () => {}
  readonly #clock: Clock
  readonly #disk: Disk
  readonly #logger: Logger
  readonly #checkpoints: Checkpoints
  readonly #quorumState: QuorumState
  /** Reserved disk space, so that a topic deletion can be recorded on a full disk. */
  readonly #reserve: Reserve
  readonly #plan = new ReadPlan()
  /** The highest term of any entry that this log has held. */
  #lastTerm: number

  private constructor(
    options: RaftLogOptions,
    deps: {
      readonly log: PartitionLog
      readonly quorumState: QuorumState
      readonly checkpoints: Checkpoints
      readonly loaded: LoadedCheckpoint | undefined
      readonly reserve: Reserve
      readonly retries: ShortageRetries
    },
  ) {
    this.#reserve = deps.reserve
    this.retries = deps.retries
    this.log = deps.log
    this.loaded = deps.loaded
    this.#clock = options.clock
    this.#disk = options.disk
    this.#logger = options.logger
    this.#quorumState = deps.quorumState
    this.#checkpoints = deps.checkpoints
    this.state = this.#read()
    this.#lastTerm = this.state.terms.at(-1)?.term ?? this.state.startTerm
  }

  /** Throws CorruptionError, after which this member must not vote under its previous identity. */
  static async open(options: RaftLogOptions): Promise<RaftLog> {
    const { disk, clock, logger, probe, directory, maybe } = options
    const reserve = new Reserve({ disk, clock, logger, directory: `${directory}/reserve` })
    const freeSpace = () => reserve.giveUp()
    const retries = new ShortageRetries({ clock, logger, freeSpace })
    // Raft reads entries synchronously, so keep all of this log's few segment files open.
    const shared = new LogShared(disk, probe, { openFilesMax: Number.POSITIVE_INFINITY })
    let quorumState: QuorumState | undefined
    let log: PartitionLog | undefined
    try {
      quorumState = await QuorumState.open(disk, directory, retries)
      const logOptions = {
        directory: `${directory}/${METADATA_LOG}`,
        topic: METADATA_TOPIC,
        partition: 0,
        config: METADATA_LOG_CONFIG,
        // This log is small and critical, so all of it is verified at each start.
        recoveryPoint: undefined,
        durableOffset: quorumState.logEnd,
        logStartOffset: 0,
        isCleanShutdown: false,
        isContinuous: true,
        deps: { disk, clock, logger, probe, maybe, freeSpace, shared },
      }
      log = await retries.run(() => PartitionLog.open(logOptions))
      const checkpoints = new Checkpoints(disk, log.directory, logger, retries)
      const loaded = await checkpoints.open()
      await checkLog(log, quorumState, checkpoints.newest)
      const deps = { log, quorumState, checkpoints, loaded, reserve, retries }
      const raftLog = new RaftLog(options, deps)
      // Raft acknowledges the entries that it finds at startup without another `sync`.
      await raftLog.#recordEnd(log.syncedOffset)
      return raftLog
    } catch (error) {
      log?.abandon()
      void reserve.close()
      quorumState?.abandon()
      throw error
    }
  }

  get snapshot(): Snapshot | undefined {
    return this.#checkpoints.newest
  }

  get checkpoints(): Checkpoints {
    return this.#checkpoints
  }

  /**
   * Looks for files that were removed or shortened and, with `readsAll`, for corruption on the
   * device. Returns true if a segment is damaged. New entries then go to a new segment, and a
   * snapshot has to replace the old ones. Rejects with StorageError.
   */
  async findDamage(readsAll: boolean): Promise<boolean> {
    const { upkeep, integrity, repair, logStartOffset, logEndOffset } = this.log
    if (await this.#quorumState.restore(this.#disk)) {
      this.#logger.error('The file with the vote was gone; wrote it again', {
        event: 'metadata.vote_restored',
      })
    }
    await this.#checkpoints.verify(readsAll)
    upkeep.checkFiles()
    if (readsAll) {
      await repair.scrub({ isDue: () => true, rest: async () => true }).catch((error: unknown) => {
        if (!isUnreadable(error)) throw error
        integrity.suspectRange({ fromOffset: logStartOffset, toOffset: logEndOffset })
      })
    }
    for (const segment of integrity.damagedSegments) await upkeep.roll(segment)
    return integrity.needsRepair
  }

  /** Makes operations that wait for disk space or file descriptors reject. */
  stopRetries(): void {
    this.retries.stop()
    this.log.retries.stop()
  }

  async close(): Promise<void> {
    this.stopRetries()
    this.#checkpoints.close()
    try {
      await this.#reserve.close()
      await this.log.close()
      await this.#recordEnd(this.log.syncedOffset)
    } catch (error) {
      // A lack of disk space or file descriptors is harmless here, because every start recovers
      // this log from its records.
      if (!isShortage(error)) throw error
    } finally {
      await this.#quorumState.close()
    }
  }

  /** Reads the Raft state from the stored files. */
  #read(): StoredState {
    const { log } = this
    const snapshot = this.#checkpoints.newest
    const terms: TermStart[] = []
    const memberships: MembershipAt[] = []
    const startOffset = log.logStartOffset === 0 ? 0 : (snapshot?.endOffset ?? 0)
    if (snapshot !== undefined) {
      const { endOffset, membership } = snapshot
      memberships.push({ endOffset, membership })
    }
    for (let offset = startOffset; offset < log.logEndOffset;) {
      for (const entry of this.read(offset, log.logEndOffset, READ_BYTES)) {
        const { baseOffset, count, term, kind, data } = entry
        assert(
          baseOffset === offset && term >= (terms.at(-1)?.term ?? 0),
          'stored entries are contiguous and their terms never decrease',
        )
        if (term > (terms.at(-1)?.term ?? -1)) terms.push({ term, startOffset: baseOffset })
        offset = baseOffset + count
        if (kind !== 'membership' || offset <= (snapshot?.endOffset ?? 0)) continue
        const membership = membershipOf(data)
        if (membership !== undefined) memberships.push({ endOffset: offset, membership })
      }
    }
    return {
      vote: this.#vote(),
      startOffset,
      startTerm: startOffset === 0 ? 0 : (snapshot?.term ?? 0),
      endOffset: log.logEndOffset,
      terms,
      memberships,
      commit: snapshot?.endOffset ?? 0,
    }
  }

  #vote(): Vote {
    const { term, votedId, votedDirectoryId } = this.#quorumState.vote
    const voted = votedId < 0 ? undefined : { nodeId: votedId, directoryId: votedDirectoryId }
    return { term, voted }
  }

  saveVote({ term, voted }: Vote): Promise<void> {
    const votedId = voted?.nodeId ?? NO_VOTE.votedId
    const votedDirectoryId = voted?.directoryId ?? NO_VOTE.votedDirectoryId
    return this.#quorumState.save({ term, votedId, votedDirectoryId })
  }

  /** True while some reserved disk space remains. */
  get hasDiskSpace(): boolean {
    return this.#reserve.pieceCount > 0
  }

  append(entries: readonly Entry[]): void {
    const { log } = this
    assert(entries[0]?.baseOffset === log.logEndOffset, 'entries start at the log end offset')
    this.#lastTerm = Math.max(this.#lastTerm, entries.at(-1)!.term)
    try {
      for (const { data } of entries) log.appendAsFollower(data, 0, data.length)
      log.write()
    } catch (error) {
      if (!(error instanceof StorageError) || log.isFailed) throw error
      // Flush the buffered entries that precede the one that failed.
      this.#writeRest()
      throw new StorageFull(log.logEndOffset, { cause: error })
    }
    const last = entries.at(-1)
    assert(
      last !== undefined && log.acceptedOffset === last.baseOffset + last.count,
      'all data was written',
    )
  }

  #writeRest(): void {
    try {
      this.log.write()
    } catch (error) {
      if (!(error instanceof StorageError) || this.log.isFailed) throw error
    }
    assert(this.log.acceptedOffset === this.log.logEndOffset, 'no entry remains buffered')
  }

  /**
   * Records the log end before Raft can acknowledge it. Otherwise, an acknowledged entry that is
   * lost later would look like a torn write, and the member would vote as if it never had it.
   */
  async sync(): Promise<number> {
    const endOffset = await this.log.sync()
    await this.#recordEnd(endOffset)
    return endOffset
  }

  #recordEnd(endOffset: number): Promise<void> {
    return this.#quorumState.raiseLogEnd(endOffset, this.#lastTerm)
  }

  async truncateTo(endOffset: number): Promise<void> {
    await this.#quorumState.lowerLogEnd(endOffset)
    this.generation++
    await this.log.truncateTo(endOffset)
    this.generation++
    assert(this.log.logEndOffset === endOffset, 'the log is truncated at an entry boundary')
  }

  read(from: number, upTo: number, limitBytes: number): Entry[] {
    try {
      return this.#readEntries(from, upTo, limitBytes)
    } catch (cause) {
      const error = isUnreadable(cause)
        ? new CorruptionError(cause.path, 'a block cannot be read', { cause })
        : cause
      if (error instanceof CorruptionError) this.onCorrupt(from)
      throw error
    }
  }

  #readEntries(from: number, upTo: number, limitBytes: number): Entry[] {
    const { log } = this
    const plan = this.#plan
    log.reader.locate(from, upTo, plan)
    // An I/O error may be transient, so do not report it as corruption, which could make this node
    // give up its voter identity.
    if (plan.error === KAFKA_STORAGE_ERROR) {
      throw new StorageError('EIO', log.directory, { text: `read offset ${from} of` })
    }
    if (plan.error !== 0) {
      const why = `offset ${from} of the metadata log cannot be read (${errorName(plan.error)})`
      throw new CorruptionError(log.directory, why)
    }
    const length = Math.max(plan.firstBatchBytes, Math.min(limitBytes, READ_BYTES))
    const buffer = Buffer.allocUnsafe(length)
    const bytes = log.reader.copy(plan, upTo, buffer, 0, length)
    const entries: Entry[] = []
    for (let at = 0; at < bytes;) {
      const sizeBytes = batchSizeAt(buffer, at)
      entries.push(entryOf(buffer.subarray(at, at + sizeBytes)))
      at += sizeBytes
    }
    assert(entries.length > 0 && entries[0]!.baseOffset <= from, 'a read finds its entry')
    return entries
  }

  readSnapshot(id: SnapshotId, position: number, lengthBytes: number): Buffer {
    try {
      return this.#checkpoints.readPart(id, position, lengthBytes)
    } catch (error) {
      if (!isShortage(error)) throw error
      return Buffer.alloc(0) // The follower reports no progress, and the part is sent again.
    }
  }

  receivedBytes(id: SnapshotId): number {
    return this.#checkpoints.receivedBytes(id)
  }

  receive(id: SnapshotId, position: number, data: Buffer): void {
    try {
      this.#checkpoints.receive(id, position, data)
    } catch (error) {
      if (!isShortage(error)) throw error
      throw new StorageFull(this.log.logEndOffset, { cause: error })
    }
  }

  async install(snapshot: Snapshot): Promise<boolean> {
    if (!(await this.#checkpoints.install(snapshot))) return false
    await this.restartAfterSnapshot()
    return true
  }

  /**
   * Empties the log and restarts it at the end of the newest snapshot. Resolves once that is
   * durable. If a crash interrupts this, the next start finishes the job.
   */
  async restartAfterSnapshot(): Promise<void> {
    const { snapshot } = this
    assert(snapshot !== undefined, 'a snapshot covers the dropped entries')
    await this.#quorumState.lowerLogEnd(0)
    this.generation++
    await this.log.truncateFullyAndStartAt(snapshot.endOffset)
    this.generation++
    await this.#recordEnd(snapshot.endOffset)
  }

  dropBefore(startOffset: number): void {
    const { log } = this
    log.advanceLogStart(startOffset)
    const work = log.upkeep.maintain(this.#clock.nowMs(), startOffset)
    // A failed log reports the error at its next fsync.
    work.catch((error: unknown) => {
      if (!(error instanceof StorageError)) throw error
    })
  }
}

/**
 * Throws CorruptionError if the log has lost records. A log that ends before the snapshot does is
 * emptied and restarted at the snapshot's end offset.
 */
async function checkLog(
  log: PartitionLog,
  quorumState: QuorumState,
  snapshot: Snapshot | undefined,
): Promise<void> {
  const covered = snapshot?.endOffset ?? 0
  // Corruption past the known durable offset is a write torn by a power loss, and is truncated.
  const corruptOffset = log.integrity.holes[0]?.fromOffset
  if (corruptOffset !== undefined && corruptOffset < quorumState.logEnd) {
    throw new CorruptionError(log.directory, `the batch at offset ${corruptOffset} is corrupt`)
  }
  if (corruptOffset !== undefined) await log.truncateTo(corruptOffset)
  if (log.logEndOffset < quorumState.logEnd) {
    const lost = `the log ends at offset ${log.logEndOffset} instead of ${quorumState.logEnd}`
    throw new CorruptionError(log.directory, lost)
  }
  if (log.logStartOffset > covered) {
    throw new CorruptionError(
      log.directory,
      `no snapshot covers the offsets below ${log.logStartOffset}`,
    )
  }
  if (log.logEndOffset < covered) await log.truncateFullyAndStartAt(covered)
}

/** The entry references `data` without copying it. */
export function entryOf(data: Buffer): Entry {
  const kind = kindOf(data)
  return {
    baseOffset: baseOffsetAt(data, 0),
    count: lastOffsetDeltaAt(data, 0) + 1,
    term: leaderEpochAt(data, 0),
    kind,
    data,
  }
}

function kindOf(data: Buffer): EntryKind {
  if (!isControlAt(data, 0)) return 'normal'
  for (const { key, value } of decodeBatch(data, 0, data.length)) {
    const { type } = readControlRecord(key, value)
    if (type === CONTROL_LEADER_CHANGE) return 'leader'
    if (type === CONTROL_KRAFT_VOTERS) return 'membership'
  }
  throw new CorruptionError(METADATA_LOG, 'a control batch has an unknown type')
}

export function membershipOf(data: Buffer) {
  for (const { key, value } of decodeBatch(data, 0, data.length)) {
    const { membership } = readControlRecord(key, value)
    if (membership !== undefined) return membership
  }
  return undefined
}
