/**
 * The persistent state of a Raft member. The driver runs one operation at a time, except for
 * `saveVote`, which may run concurrently. Every error other than `StorageFull` is fatal.
 */
import type { Entry, Member, Membership, SnapshotId } from './messages.ts'

/** The storage has run out of space or file descriptors. The condition may be temporary. */
export class StorageFull extends Error {
  override readonly name = 'StorageFull'
  /** The log end offset after the failed write. Later entries were not written. */
  readonly endOffset: number
  constructor(endOffset: number, options?: { cause?: unknown }) {
    super('the disk of the metadata log is full', options)
    this.endOffset = endOffset
  }
}

export interface Vote {
  readonly term: number
  /** The member voted for, or undefined if no vote was cast in this term. */
  readonly voted: Member | undefined
}

/** Marks the first offset of a term, which extends to the next `TermStart`. */
export interface TermStart {
  readonly term: number
  readonly startOffset: number
}

export interface MembershipAt {
  /** End offset of the membership entry, or 0 for the configured voters. */
  readonly endOffset: number
  readonly membership: Membership
}

export interface Snapshot extends SnapshotId {
  readonly membership: Membership
}

export interface StoredState {
  readonly vote: Vote
  /** The log covers [startOffset, endOffset). The snapshot covers everything below. */
  readonly startOffset: number
  /** The term at `startOffset`, or 0 if the log starts at the beginning. */
  readonly startTerm: number
  readonly endOffset: number
  /** Oldest first. */
  readonly terms: readonly TermStart[]
  /**
   * The voter sets in the snapshot and the log, oldest first. If empty, the configured voters
   * apply.
   */
  readonly memberships: readonly MembershipAt[]
  /** A position known to be committed. It is at least the snapshot's end offset. */
  readonly commit: number
}

export interface RaftStorage {
  /** The state at the time the storage was opened. */
  readonly state: StoredState
  /** Resolves when the term and vote are durable. */
  saveVote(vote: Vote): Promise<void>
  /** Appends entries, which are written but not yet durable on return. May throw `StorageFull`. */
  append(entries: readonly Entry[]): void
  /** True if there is space for another append. A member without space should not be the leader. */
  readonly hasDiskSpace: boolean
  /** Fsyncs the log, and resolves with the position below which everything is durable. */
  sync(): Promise<number>
  /** Truncates the log, and resolves when the truncation is durable. */
  truncateTo(endOffset: number): Promise<void>
  /**
   * Reads whole entries, starting with the one that contains `from` and ending below `upTo`.
   * Returns at most `limitBytes`, but at least one entry. `from` must be in the log and below
   * `upTo`.
   */
  read(from: number, upTo: number, limitBytes: number): Entry[]

  /** The latest complete snapshot. */
  readonly snapshot: Snapshot | undefined
  /** Reads a chunk of the latest snapshot. Only the last chunk may be shorter than requested. */
  readSnapshot(id: SnapshotId, position: number, lengthBytes: number): Buffer
  /** Returns the bytes received of an incoming snapshot, or 0 if `id` is a different snapshot. */
  receivedBytes(id: SnapshotId): number
  /** Stores a chunk, whose `position` must equal `receivedBytes`. May throw `StorageFull`. */
  receive(id: SnapshotId, position: number, data: Buffer): void
  /**
   * Verifies the received snapshot, makes it the latest one, and restarts the log empty at its end
   * offset. Resolves with true when that is durable, or with false if the snapshot was corrupt and
   * has been discarded.
   */
  install(snapshot: Snapshot): Promise<boolean>
  /** Allows the log below `startOffset`, which a snapshot covers, to be deleted. */
  dropBefore(startOffset: number): void
}
