/**
 * Implements the metadata quorum as a Raft group of one or more voters, plus observers.
 *
 * Invariants: the image is exactly the replay of the committed records, in order. Listeners are
 * notified before the proposal's promise resolves. A leader proposes only after it has applied
 * everything that was committed before its term.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { unlessLate } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { CorruptionError, StorageError, UserError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import { nextTurn } from '../../../base/slices.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { RaftDriver, type RaftRole } from '../../../raft/driver.ts'
import { type Entry, type Membership, type Message, NO_MEMBER_ID } from '../../../raft/messages.ts'
import { DEFAULT_TIMING, type RaftTiming } from '../../../raft/options.ts'
import { RaftProbe } from '../../../raft/probe.ts'
import type { RaftTransport } from '../../../raft/transport.ts'
import type { PartitionLog } from '../../../storage/log/partition-log.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { bootstrapBlockedMessage, LOST_METADATA } from '../controller/bootstrap-records.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { quarantineLog, replacedVoterId, writeVoterId } from '../identity/voter-identity.ts'
import type { MetadataImage } from '../image/image.ts'
import { encodeRecord, type MetadataRecord } from '../image/records.ts'
import { addTo, ReplayedImage } from '../image/replayed-image.ts'
import { brokersForAddedVoters } from '../image/stored-image.ts'
import { entryCodec } from './control-records.ts'
import { FileWatch } from './file-watch.ts'
import { ForeignLeaders } from './foreign-leaders.ts'
import {
  type AppliedListener,
  ChangeTooLargeError,
  type LeadershipListener,
  type MetadataQuorum,
  NotLeaderError,
  ProposalRefusedError,
  type QuorumDescription,
  type VoterKey,
  type VoterState,
} from './quorum.ts'
import { describeGroup } from './quorum-description.ts'
import { METADATA_LOG, RaftLog, type RaftLogOptions } from './raft-log.ts'
import { LogRepair, type RepairPeers } from './repair/metadata-log-repair.ts'
import { historyOf, RivalRecoveries } from './rival-recoveries.ts'
import { takeSnapshot } from './snapshot-writer.ts'

export interface RaftQuorumOptions {
  readonly nodeId: number
  /** The ID of `directory`. */
  readonly directoryId: string
  /** Node IDs from `controller.quorum.voters`. They apply until the log contains a voter set. */
  readonly voterIds: readonly number[]
  /** The metadata directory, which holds `quorum-state`, the log and its snapshots. Must exist. */
  readonly directory: string
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly transport: RaftTransport
  /** The source of intact copies if the log is corrupt. Without it, the log is quarantined. */
  readonly repairPeers?: RepairPeers
  /** True if the node has belonged to a cluster. It then never bootstraps one from an empty log. */
  readonly wasMember?: boolean
  /** Returns this node's cluster ID, if its metadata or directories have one. */
  readonly clusterId?: () => string | undefined
  /** Metrics for the log. A private probe is used if omitted. */
  readonly probe?: LogProbe
  readonly maybe?: (name: string) => boolean
  readonly timing?: Partial<RaftTiming>
  /** Serializes an image to records for a snapshot. */
  readonly snapshotRecords: (image: MetadataImage) => Iterable<MetadataRecord>
  /** Number of bytes appended between snapshots. */
  readonly snapshotBytes?: number
  /** Number of offsets retained before a snapshot, so that lagging members can use the log. */
  readonly retainedOffsets?: number
  /** Called when another member reports that `nodeId` is dead. The callee should verify it. */
  readonly onSuspect: (nodeId: number) => void
  /** Called after an unrecoverable storage failure. The node must shut down. */
  readonly onFatal: (error: unknown) => void
}

const NO_VOTERS: Membership = { voters: [], outgoing: [] }
const SNAPSHOT_BYTES = 20 * 1024 * 1024
const RETAINED_OFFSETS = 10_000
/** How long a shutdown waits for in-flight proposals, and then for the leadership transfer. */
const STOP_MS = 500

export class RaftQuorum implements MetadataQuorum {
  /**
   * The brokers in the stored log at startup. Set only if the log has voters that are not in the
   * configuration, whose addresses are available nowhere else.
   */
  storedBrokers: MetadataImage['brokers'] | undefined
  readonly #options: RaftQuorumOptions
  readonly #replayed = new ReplayedImage()
  readonly #leadershipListeners: LeadershipListener[] = []
  #storage: RaftLog | undefined
  #driver: RaftDriver | undefined
  /** The directory ID under which this log votes. */
  #directoryId: string
  /** True if this node lost an earlier log and has a new voter identity. */
  #isReplaced = false
  #isStopped = false
  #snapshotting: Promise<void> | undefined
  #files: FileWatch | undefined
  #leaderlessSinceMs: number | undefined
  readonly #foreign: ForeignLeaders
  readonly #rivals: RivalRecoveries
  readonly #repair: LogRepair
  /** The highest offset at which a read found corruption while running, or -1. */
  #corruptOffset = -1
  readonly #pending = new Set<Promise<unknown>>()
  /** Settled when this node becomes leader or fails during startup. */
  #starting: { resolve(): void; reject(error: unknown): void } | undefined

  constructor(options: RaftQuorumOptions) {
    this.#options = options
    this.#directoryId = options.directoryId
    const { clock, logger, clusterId = () => this.image.clusterId } = options
    const membership = () => this.#driver?.status.membership ?? NO_VOTERS
    this.#foreign = new ForeignLeaders({ clock, logger, clusterId, membership })
    const { nodeId, directory, disk, repairPeers: peers, voterIds } = options
    this.#rivals = new RivalRecoveries({
      nodeId,
      disk,
      directory,
      clock,
      logger,
      history: () => historyOf(this.image),
      status: () => this.#driver!.status,
      onFatal: (error) => this.#onFatal(error),
    })
    this.#repair = new LogRepair({
      nodeId,
      directory,
      disk,
      clock,
      logger,
      peers,
      hasOtherVoters: voterIds.some((id) => id !== nodeId),
      isStopped: () => this.#isStopped,
    })
  }

  /** Changes whenever the log's files change other than by an append or a deletion. */
  get filesVersion(): string {
    return `${this.#repair.generation}/${this.#storage?.generation ?? -1}`
  }

  get image(): MetadataImage {
    return this.#replayed.image
  }

  /** Raft metrics. */
  readonly raftProbe = new RaftProbe()

  /** Exposed for metrics and maintenance. Undefined before `start`. */
  get log(): PartitionLog | undefined {
    return this.#storage?.log
  }

  get leaderId(): number {
    const status = this.#driver?.status
    if (status === undefined || this.#isStopped) return NO_MEMBER_ID
    const isOwn = status.leaderId === this.#options.nodeId
    return isOwn && !status.isEstablished ? NO_MEMBER_ID : status.leaderId
  }

  get role(): RaftRole {
    return this.#driver?.status.role ?? 'follower'
  }

  /** Explains why a voter without metadata has no cluster yet. Undefined once it has one. */
  get waitsToFound(): string | undefined {
    const status = this.#driver?.status
    if (this.#options.wasMember === true && status?.endOffset === 0) return LOST_METADATA
    return status?.founding === undefined ? undefined : bootstrapBlockedMessage(status.founding)
  }

  get leaderEpoch(): number {
    return this.#driver?.status.term ?? -1
  }

  get nextOffset(): number {
    return this.#driver?.status.endOffset ?? 0
  }

  get highWatermark(): number {
    return this.image.offset + 1
  }

  get voters(): readonly VoterState[] {
    return this.describe().voters.map(({ nodeId, directoryId, logEndOffset }) => {
      return { nodeId, directoryId, logEndOffset }
    })
  }

  /** Whether the previous leader may still have held its lease when this node was elected. */
  get overlapsLease(): boolean {
    return this.#driver?.status.overlapsLease ?? true
  }

  /**
   * The voter sets that elected this node, each by a majority. There are two during joint
   * consensus, and none if this node is not the leader.
   */
  get electorates(): readonly (readonly number[])[] {
    const { voters = [], outgoing = [] } = this.#driver?.status.electorate ?? {}
    const groups = [voters, outgoing].filter((group) => group.length > 0)
    return groups.map((group) => group.map((voter) => voter.nodeId))
  }

  /**
   * Loads the stored state and joins the quorum. A sole voter has applied everything when this
   * resolves; with several voters, use `readIndex` and `whenApplied` to wait for that.
   *
   * A corrupt log is repaired first, which waits for an intact copy. If the repair fails while the
   * other voters have a leader, the node starts over as an observer with an empty log. If there are
   * no other voters, this rejects with CorruptionError.
   */
  async start(): Promise<void> {
    assert(this.#storage === undefined, 'the quorum is started only once')
    const { nodeId, voterIds } = this.#options
    const storage = await this.#open()
    if (this.#isStopped) {
      await storage.close()
      throw new NotLeaderError('the node has stopped')
    }
    this.#storage = storage
    storage.checkpoints.onCorrupt = () => this.#startSnapshot()
    storage.onCorrupt = (offset) => this.#onCorruptEntry(offset)
    this.storedBrokers = brokersForAddedVoters(storage, voterIds)
    this.#load(storage)
    this.#rivals.load()
    this.#noteLeader(NO_MEMBER_ID)
    const driver = this.#newDriver(storage)
    this.#driver = driver
    const { voters, outgoing } = driver.status.membership
    const isSole = outgoing.length === 0 && voters.every((voter) => voter.nodeId === nodeId)
    assert(voterIds.length > 0 || voters.length > 0, 'there is at least one voter')
    const led = isSole ? this.#whenLeading() : undefined
    this.#files = new FileWatch(storage, this.#options.clock, () => {
      this.#onCorruptEntry(this.image.offset)
    })
    driver.start()
    driver.peerIsUp() // some peers may have connected already
    await led
  }

  async #open(): Promise<RaftLog> {
    const { disk, directory, voterIds, nodeId, logger, random, probe, clock } = this.#options
    const { maybe = () => false, directoryId } = this.#options
    const options = { disk, clock, logger, directory, probe: probe ?? new LogProbe(), maybe }
    this.#directoryId = directoryId
    const hasOthers = voterIds.some((id) => id !== nodeId)
    try {
      const replaced = replacedVoterId(disk, directory)
      // A stored voter ID normally means that this voter's state was replaced. If it equals the
      // directory ID, it was stored only so that the ID survives a move of the log (see
      // metadata-location.ts).
      this.#isReplaced = replaced !== undefined && replaced !== directoryId
      this.#directoryId = replaced ?? directoryId
      const log = await this.#openOrRepair(options)
      if (this.#options.wasMember !== true || log.state.endOffset > 0) return log
      if (hasOthers) return await this.#continueWithNewId(log)
      await log.close()
      throw new UserError(`${directory}: ${LOST_METADATA}`)
    } catch (error) {
      if (!(error instanceof CorruptionError) || this.#isStopped) throw error
      if (!hasOthers) {
        const isMissing = !disk.exists(`${directory}/${METADATA_LOG}`)
        throw isMissing ? new UserError(`${directory}: ${LOST_METADATA}`) : error
      }
      this.#directoryId = newUuid(random)
      this.#isReplaced = true
      logger.error('Quarantining the metadata log; replicating it again without a vote', {
        event: 'metadata.log_quarantined',
        error: error.message,
        directoryId: this.#directoryId,
      })
      await quarantineLog(disk, directory, this.#directoryId)
      return RaftLog.open(options)
    }
  }

  async #openOrRepair(options: RaftLogOptions): Promise<RaftLog> {
    try {
      if (await this.#repair.check()) return await RaftLog.open(options)
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
    }
    await this.#repair.run()
    return RaftLog.open(options)
  }

  /**
   * Handles an entry that became corrupt after it was applied. Writes a snapshot of the image, so
   * that the entry is no longer needed.
   */
  #onCorruptEntry(offset: number): void {
    if (this.#driver === undefined || offset > this.image.offset) return
    if (offset > this.#corruptOffset) {
      this.#corruptOffset = offset
      this.#options.logger.error('A metadata entry is corrupt; replacing it with a snapshot', {
        event: 'metadata.entry_corrupt',
        offset,
      })
    }
    this.#startSnapshot()
  }

  /**
   * Switches to a new voter identity after the log was lost, because the node may have voted and
   * acknowledged entries under the old one.
   */
  async #continueWithNewId(log: RaftLog): Promise<RaftLog> {
    const { disk, directory, random, logger } = this.#options
    logger.error('The metadata log is missing; replicating it again without a vote', {
      event: 'metadata.log_missing',
      directory,
    })
    this.#directoryId = newUuid(random)
    this.#isReplaced = true
    await writeVoterId(disk, directory, this.#directoryId)
    return log
  }

  #whenLeading(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#starting = { resolve, reject }
    })
  }

  #newDriver(storage: RaftLog): RaftDriver {
    const { nodeId, voterIds, clock, random, logger, transport } = this.#options
    return new RaftDriver({
      member: { nodeId, directoryId: this.#directoryId },
      voters: voterIds.map((id) => ({ nodeId: id, directoryId: '' })),
      mustBeListed: this.#isReplaced,
      hadRecords: this.#options.wasMember === true,
      clock,
      random: random.split('raft'),
      logger,
      storage,
      transport,
      codec: entryCodec(() => clock.nowMs()),
      timing: {
        ...this.#options.timing,
        // In simulation, replicate one entry per message instead of batching.
        ...(this.#maybe('raft.message') && { messageBytes: 1 }),
      },
      probe: this.raftProbe,
      machine: {
        apply: (entries) => this.#apply(entries),
        restore: async () => this.#restore(storage),
      },
      onLeadership: (leads, term) => this.#onLeadership(leads, term),
      onLeader: (leaderId, term) => {
        this.#noteLeader(leaderId)
        if (leaderId === NO_MEMBER_ID) {
          logger.debug('The metadata quorum has no known leader', {
            event: 'raft.leader_unknown',
            term,
          })
        } else {
          logger.info('The leader of the metadata quorum changed', {
            event: 'raft.leader_changed',
            leaderId,
            term,
          })
        }
      },
      onSuspect: this.#options.onSuspect,
      onFatal: (error) => this.#onFatal(error),
    })
  }

  #noteLeader(leaderId: number): void {
    if (leaderId !== NO_MEMBER_ID) this.#leaderlessSinceMs = undefined
    else this.#leaderlessSinceMs ??= this.#options.clock.monotonicMs()
  }

  /** The monotonic time since which there has been no leader, or undefined if there is one. */
  get leaderlessSinceMs(): number | undefined {
    return this.#leaderlessSinceMs
  }

  /** Transfers leadership if needed, then stops and rejects uncommitted proposals. Idempotent. */
  async stop(): Promise<void> {
    if (this.#isStopped) return
    const driver = this.#driver
    if (driver !== undefined) {
      if (this.#pending.size > 0) await this.#atMost(Promise.allSettled([...this.#pending]))
      const hasOthers = driver.replicas().some((replica) => replica.isVoter)
      if (hasOthers) await this.#atMost(driver.transferLeadership(NO_MEMBER_ID))
    }
    await this.#files?.stop()
    if (this.#snapshotting !== undefined) await this.#atMost(this.#snapshotting)
    this.#isStopped = true
    const stopping = driver?.stop()
    this.#storage?.stopRetries()
    await stopping
    await this.#storage?.close()
  }

  /** Waits up to STOP_MS for `work` and ignores its outcome. */
  async #atMost(work: Promise<unknown>): Promise<void> {
    await unlessLate(this.#options.clock, STOP_MS, Promise.allSettled([work]))
  }

  propose(records: readonly MetadataRecord[]): Promise<number> {
    assert(records.length > 0, 'a proposal has records')
    const driver = this.#driver
    if (driver === undefined || this.#isStopped) {
      return Promise.reject(
        new NotLeaderError('this node is not the leader of the metadata quorum'),
      )
    }
    this.#moveMaybe()
    const timestampMs = this.#options.clock.nowMs()
    const rows = records.map((record) => {
      return { timestampMs, key: null, value: encodeRecord(record) }
    })
    const { entryBytesMax } = { ...DEFAULT_TIMING, ...this.#options.timing }
    let sizeBytes = 0
    const proposal = driver
      .propose(rows.length, (baseOffset, leaderEpoch) => {
        const batch = encodeBatch(rows, { baseOffset, leaderEpoch })
        sizeBytes = batch.length
        return batch
      })
      .then(
        (endOffset) => endOffset - 1,
        (error: unknown) => {
          if (!(error instanceof ProposalRefusedError) || sizeBytes <= entryBytesMax) throw error
          this.#options.logger.warn('Rejected a batch of metadata changes that is too large', {
            event: 'metadata.change_too_large',
            sizeBytes,
            limitBytes: entryBytesMax,
          })
          throw new ChangeTooLargeError(sizeBytes, entryBytesMax)
        },
      )
    this.#pending.add(proposal)
    const forget = () => this.#pending.delete(proposal)
    proposal.then(forget, forget)
    return proposal
  }

  onApplied(listener: AppliedListener): () => void {
    return this.#replayed.onApplied(listener)
  }

  onLeadership(listener: LeadershipListener): () => void {
    const end = addTo(this.#leadershipListeners, listener)
    const status = this.#driver?.status
    if (status?.isEstablished === true && !this.#isStopped) listener(true, status.term)
    return end
  }

  /** Called by the transport, with the sender's cluster ID and history, or '' if it has none. */
  receive(from: number, message: Message, clusterId: string, history = ''): void {
    const driver = this.#driver
    if (message.from !== from || this.#foreign.isForeign(message, clusterId)) return
    if (driver === undefined || this.#rivals.isRival(message, history)) return
    driver.receive(message)
  }

  /** Reports a new connection to a peer, which may be the last voter that was missing. */
  peerIsUp(nodeId: number): void {
    this.#driver?.peerIsUp(nodeId)
  }

  /** Reports that a peer's process has exited, so that followers do not wait for a dead leader. */
  peerIsDead(nodeId: number): void {
    this.#driver?.peerIsDead(nodeId)
  }

  async readIndex(isPatient = false): Promise<number> {
    const { electionTimeoutMaxMs } = { ...DEFAULT_TIMING, ...this.#options.timing }
    const endOffset = await this.#running().readIndex(electionTimeoutMaxMs, isPatient)
    return endOffset - 1
  }

  async whenApplied(offset: number, timeoutMs: number): Promise<void> {
    await this.#running().whenApplied(offset + 1, timeoutMs)
  }

  async transferLeadership(nodeId: number): Promise<void> {
    await this.#running().transferLeadership(nodeId)
  }

  async changeVoters(voters: readonly VoterKey[]): Promise<void> {
    await this.#running().changeVoters(voters)
  }

  #running(): RaftDriver {
    if (this.#driver === undefined || this.#isStopped) {
      throw new NotLeaderError('this node has not joined the metadata quorum')
    }
    return this.#driver
  }

  describe(): QuorumDescription {
    const { clock, nodeId } = this.#options
    const driver = this.#driver
    const { leaderId, leaderEpoch, highWatermark } = this
    if (driver === undefined) {
      return { leaderId, leaderEpoch, highWatermark, voters: [], observers: [] }
    }
    const { membership, endOffset } = driver.status
    const self = { nodeId, directoryId: this.#directoryId }
    const known = { self, endOffset, voters: membership.voters, replicas: driver.replicas() }
    return { leaderId, leaderEpoch, highWatermark, ...describeGroup(clock, known) }
  }

  #onLeadership(leads: boolean, term: number): void {
    if (leads) {
      this.#starting?.resolve()
      this.#starting = undefined
    }
    for (const listener of [...this.#leadershipListeners]) listener(leads, term)
  }

  #onFatal(error: unknown): void {
    this.#isStopped = true
    this.#starting?.reject(error)
    this.#starting = undefined
    this.#options.onFatal(error)
  }

  #apply(entries: readonly Entry[]): void {
    this.#replayed.apply(entries)
    this.#snapshotIfDue()
  }

  #load({ snapshot, loaded }: RaftLog): void {
    if (snapshot !== undefined && loaded !== undefined) this.#replayed.load(loaded, snapshot)
  }

  async #restore({ snapshot, checkpoints, retries }: RaftLog): Promise<void> {
    assert(snapshot !== undefined, 'a snapshot was installed')
    this.#replayed.restore(await retries.run(() => checkpoints.read()), snapshot)
  }

  #snapshotIfDue(): void {
    const limit = this.#options.snapshotBytes ?? SNAPSHOT_BYTES
    const { bytesSinceSnapshot } = this.#replayed
    const isEarly = bytesSinceSnapshot > 0 && this.#maybe('raft.snapshot')
    if (bytesSinceSnapshot >= limit || isEarly) this.#startSnapshot(isEarly)
  }

  /**
   * Fault injection hook for simulations, which use it to force leader changes, single-entry
   * messages and early snapshots.
   */
  #maybe(name: string): boolean {
    return this.#options.maybe?.(name) === true
  }

  #moveMaybe(): void {
    if (!this.#maybe('raft.move') || this.#isStopped) return
    const driver = this.#driver
    if (driver?.status.isEstablished !== true) return
    const hasOthers = driver.replicas().some((replica) => replica.isVoter)
    if (hasOthers) void this.#atMost(driver.transferLeadership(NO_MEMBER_ID))
  }

  #startSnapshot(isEarly = false): void {
    if (this.#snapshotting !== undefined) return
    this.#replayed.bytesSinceSnapshot = 0
    this.#snapshotting = this.#snapshot(isEarly)
      .catch((error: unknown) => this.#onFatal(error))
      .finally(() => {
        this.#snapshotting = undefined
      })
  }

  async #snapshot(isEarly: boolean): Promise<void> {
    const { clock, logger, snapshotRecords, retainedOffsets = RETAINED_OFFSETS } = this.#options
    const storage = this.#storage
    const driver = this.#driver
    assert(storage !== undefined && driver !== undefined, 'the quorum has started')
    const { image } = this
    const endOffset = image.offset + 1
    const id = { endOffset, term: image.epoch, membership: driver.membershipAt(endOffset) }
    const pause = () => nextTurn(clock)
    try {
      const records = snapshotRecords(image)
      const isNewest = await takeSnapshot(storage.checkpoints, id, {
        records,
        nowMs: clock.nowMs(),
        pause,
      })
      const isCorrupt = this.#corruptOffset >= driver.status.startOffset
      const retained = isEarly || isCorrupt ? 0 : retainedOffsets
      if (isNewest || isCorrupt) driver.dropBefore(Math.max(0, endOffset - retained))
      logger.info('Wrote a metadata snapshot', {
        event: 'metadata.snapshot_written',
        endOffset,
        term: id.term,
      })
    } catch (error) {
      // Finding the new log start can hit corruption. The next snapshot then drops those entries.
      if (error instanceof CorruptionError) return
      if (!(error instanceof StorageError)) throw error
      // The log is complete without the snapshot. A failed device is reported by the next append.
      logger.warn('Failed to write a metadata snapshot', {
        event: 'metadata.snapshot_failed',
        error: error.message,
      })
    }
  }
}
