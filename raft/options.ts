/** Options of a Raft member, and the default timeouts and limits. */

import type { Random } from '../base/random.ts'
import { METADATA_CHANGE_BYTES_MAX, RAFT_UNCOMMITTED_BYTES_MAX } from '../base/size-limits.ts'
import { ELECTION_MS, ELECTION_MS_MAX, RAFT_HEARTBEAT_MS } from '../base/timings.ts'
import type { Member, Membership } from './messages.ts'
import type { ElectionEndings } from './probe.ts'
import type { RaftStorage } from './storage.ts'

export interface RaftTiming {
  readonly heartbeatMs: number
  /** The election timeout is chosen at random between this minimum and the maximum. */
  readonly electionTimeoutMinMs: number
  readonly electionTimeoutMaxMs: number
  /**
   * After startup, the first campaign begins after a random delay of one to three times this value.
   * The delay can be short, because a pre-vote does not disrupt an existing leader.
   */
  readonly startTimeoutMs: number
  /**
   * The interval between the campaigns of successive voters when the leader is known to be dead.
   */
  readonly deadLeaderStaggerMs: number
  /** With a dead leader, a campaign is retried after 1/3 to 4/3 of this time. */
  readonly deadLeaderRetryMs: number
  /** The leader stops tracking a learner that has been silent for this long. */
  readonly learnerTimeoutMs: number
  /** Size limit for the entries of one append message. A single entry may exceed it. */
  readonly messageBytes: number
  /** Flow control: the limit on unacknowledged data in flight to one member. */
  readonly windowBytes: number
  readonly windowMessages: number
  readonly snapshotPartBytes: number
  /** Size limit of the cache of entries that are already durable and applied. */
  readonly cacheBytes: number
  /** Size limit of one proposal. */
  readonly entryBytesMax: number
  /** Backpressure: the limit on uncommitted proposals, beyond which new ones are rejected. */
  readonly uncommittedBytesMax: number
  readonly uncommittedMax: number
  /** The maximum lag, in offsets, at which a learner can be promoted to voter. */
  readonly promotionLagMax: number
}

export const DEFAULT_TIMING: RaftTiming = {
  heartbeatMs: RAFT_HEARTBEAT_MS,
  electionTimeoutMinMs: ELECTION_MS,
  electionTimeoutMaxMs: ELECTION_MS_MAX,
  startTimeoutMs: 150,
  deadLeaderStaggerMs: 25,
  deadLeaderRetryMs: 150,
  learnerTimeoutMs: 10_000,
  messageBytes: 256 * 1024,
  windowBytes: 2 * 1024 * 1024,
  windowMessages: 128,
  snapshotPartBytes: 256 * 1024,
  cacheBytes: 8 * 1024 * 1024,
  entryBytesMax: METADATA_CHANGE_BYTES_MAX,
  uncommittedBytesMax: RAFT_UNCOMMITTED_BYTES_MAX,
  uncommittedMax: 10_000,
  promotionLagMax: 1000,
}

/** The on-disk format of the control entries that the core creates. Each covers one offset. */
export interface EntryCodec {
  encodeLeader(baseOffset: number, term: number, leaderId: number, membership: Membership): Buffer
  encodeMembership(baseOffset: number, term: number, membership: Membership): Buffer
  decodeMembership(data: Buffer): Membership
}

export interface RaftOptions {
  readonly member: Member
  /** The configured voters, used until the log holds a voter set. Directory IDs may be ''. */
  readonly voters: readonly Member[]
  /**
   * Set if this member's log was replaced by an empty one. The member then votes only once the
   * voter set lists it under its new directory ID. An entry with an empty directory ID, which
   * normally matches any directory, is not enough.
   */
  readonly mustBeListed: boolean
  /**
   * Set if the group once had records, even if this log is now empty. The member then never votes
   * for a candidate with an empty log, which would bootstrap a second cluster.
   */
  readonly hadRecords: boolean
  readonly random: Random
  readonly codec: EntryCodec
  readonly storage: Pick<
    RaftStorage,
    'state' | 'read' | 'readSnapshot' | 'snapshot' | 'receivedBytes' | 'hasDiskSpace'
  >
  readonly timing: RaftTiming
  /** Counters that the core increments for unsuccessful elections. */
  readonly endings?: ElectionEndings
}
