/**
 * The interface to the metadata quorum. Proposed records are delivered to every node in the same
 * order once they are committed. It hides the Raft group, of one or more voters, from callers.
 */
import type { RaftRole } from '../../../raft/driver.ts'
import { ProposalRefusedError } from '../../../raft/errors.ts'
import type { MetadataDelta } from '../image/apply.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'

export { NotLeaderError, ProposalRefusedError, QuorumTimeoutError } from '../../../raft/errors.ts'

/** The records do not fit into one Raft entry. Nothing was appended. */
export class ChangeTooLargeError extends ProposalRefusedError {
  constructor(sizeBytes: number, limitBytes: number) {
    super(
      `The metadata change of ${sizeBytes} bytes exceeds the limit of ${limitBytes} bytes and ` +
        'was not applied. Split it into several smaller requests.',
    )
  }
}

/**
 * Called in log order, after the image has changed and before a local proposal's promise resolves.
 * Must not throw. `delta` is relative to the previous image.
 */
export type AppliedListener = (image: MetadataImage, delta: MetadataDelta) => void

export interface VoterState {
  readonly nodeId: number
  readonly directoryId: string
  readonly logEndOffset: number
}

export interface VoterKey {
  readonly nodeId: number
  /** 22 characters. */
  readonly directoryId: string
}

/** A voter or an observer, as the leader sees it. */
export interface ReplicaDescription extends VoterKey {
  /** -1 if unknown. */
  readonly logEndOffset: number
  /** Wall-clock time, or -1 if unknown. The leader reports the current time for itself. */
  readonly lastFetchMs: number
  readonly lastCaughtUpMs: number
}

export interface QuorumDescription {
  readonly leaderId: number
  readonly leaderEpoch: number
  readonly highWatermark: number
  /** Only the leader knows the progress of the other voters. */
  readonly voters: readonly ReplicaDescription[]
  readonly observers: readonly ReplicaDescription[]
}

/**
 * If `leads` is true, this node has applied everything from earlier epochs and accepts proposals in
 * `epoch`. If it is false, another node is the leader or there is none.
 */
export type LeadershipListener = (leads: boolean, epoch: number) => void

export interface MetadataQuorum {
  /** Everything committed and applied on this node. */
  readonly image: MetadataImage
  /** -1 if unknown. Equals this node's ID only while it accepts proposals. */
  readonly leaderId: number
  readonly leaderEpoch: number
  /** An observer reports `follower`. */
  readonly role: RaftRole
  /** On the leader, the offset that the first record of the next proposal will get. */
  readonly nextOffset: number
  /** All records below this offset are committed. */
  readonly highWatermark: number
  readonly voters: readonly VoterState[]

  /** Loads and applies the stored log and joins the quorum. Resolves once the image is current. */
  start(): Promise<void>
  /** Stops and rejects uncommitted proposals. Idempotent. */
  stop(): Promise<void>
  /**
   * Appends one atomic batch. Resolves with the offset of its last record once it is committed and
   * applied on this node. Rejects with NotLeaderError or a storage error. Proposals are appended in
   * call order and may be pipelined.
   */
  propose(records: readonly MetadataRecord[]): Promise<number>
  /** Returns a function that unsubscribes. */
  onApplied(listener: AppliedListener): () => void
  /**
   * Calls the listener immediately if this node is already the leader. Returns a function that
   * unsubscribes.
   */
  onLeadership(listener: LeadershipListener): () => void
  /**
   * Raft ReadIndex: returns an offset that covers everything committed before the call. Rejects
   * with NotLeaderError if no leader confirms it in time. With `isPatient`, the leader waits for
   * its next regular heartbeat instead of contacting the voters immediately.
   */
  readIndex(isPatient?: boolean): Promise<number>
  /** Resolves once the image includes `offset`. Rejects with QuorumTimeoutError. */
  whenApplied(offset: number, timeoutMs: number): Promise<void>
  /**
   * Leader only. Transfers leadership to the voter `nodeId` and resolves once this node has stepped
   * down. Rejects with QuorumTimeoutError, in which case this node remains the leader.
   */
  transferLeadership(nodeId: number): Promise<void>
  /** Returns the state for DescribeQuorum. */
  describe(): QuorumDescription
  /**
   * Leader only. Replaces the voter set in one step, however many voters change. New voters must
   * already replicate the log. Resolves once the change is committed. Rejects with NotLeaderError,
   * or with ProposalRefusedError if another change is in progress or a new voter is unknown or lags
   * too far behind.
   */
  changeVoters(voters: readonly VoterKey[]): Promise<void>
}
