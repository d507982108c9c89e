/**
 * Raft messages and log entries.
 *
 * Positions follow Kafka's log: an entry covers `count` offsets starting at `baseOffset`, and a
 * position is an exclusive *end offset*. An empty log ends at 0, in term 0. "The term at a
 * position" is the term of the last entry below it.
 *
 * Messages may be lost, duplicated, delayed or reordered. Nothing relies on their delivery.
 */

/** A 'leader' entry starts a term, 'membership' sets the voters, and 'normal' holds user data. */
export type EntryKind = 'normal' | 'leader' | 'membership'

export interface Entry {
  readonly baseOffset: number
  /** The number of offsets that the entry covers, at least 1. */
  readonly count: number
  readonly term: number
  readonly kind: EntryKind
  /** The entry in its on-disk format. Never modified. */
  readonly data: Buffer
}

export const endOf = (entry: Entry): number => entry.baseOffset + entry.count

export const NO_MEMBER_ID = -1

/** A node together with one log directory. A node whose log was wiped is a different member. */
export interface Member {
  readonly nodeId: number
  /** A 22-character ID. In a voter set, '' means not known yet, and matches any directory. */
  readonly directoryId: string
}

export interface Membership {
  readonly voters: readonly Member[]
  /** The old voters during a change (joint consensus). Empty otherwise. */
  readonly outgoing: readonly Member[]
}

/** Identifies a snapshot of everything below `endOffset`. `term` is that of its last entry. */
export interface SnapshotId {
  readonly endOffset: number
  readonly term: number
  readonly sizeBytes: number
  /** CRC-32C of the whole snapshot. */
  readonly checksum: number
}

interface Addressed {
  readonly from: number
  /** The sender's directory ID. */
  readonly directoryId: string
  readonly to: number
  /** The sender's term or, in a pre-vote, the term that the candidate would start. */
  readonly term: number
}

export interface VoteMessage extends Addressed {
  readonly type: 'vote'
  /** A pre-vote (thesis 9.6) asks whether a vote would be granted, and changes no state. */
  readonly isPreVote: boolean
  /** The candidate's log end offset. */
  readonly endOffset: number
  readonly lastTerm: number
  /** Set during a leadership transfer, so that voters ignore the current leader's lease. */
  readonly isTransfer: boolean
  /**
   * The node ID of the leader if the sender has proof that its process has exited, otherwise -1.
   * The receiver verifies the claim itself.
   */
  readonly deadLeaderId: number
  /**
   * The directory ID under which the candidate lists the receiver (the voter key of KIP-853). Empty
   * if the candidate accepts a vote from any directory of that node.
   */
  readonly voterDirectoryId: string
}

/**
 * The reason why a vote was rejected, or '' if it was granted:
 * - `lease`: the voter is still in contact with a leader, or is the leader.
 * - `log`: the candidate's log is less up to date, or is empty although the quorum had records.
 * - `voted`: the voter has voted for another candidate in this term.
 * - `term`: the candidate's term is stale.
 * - `mute`: the voter's log was replaced, and it is not listed under its new directory ID yet.
 * - `stranger`: replaces any of these if the voter does not know the candidate as a voter.
 */
export type VoteRefusal = '' | 'lease' | 'log' | 'voted' | 'term' | 'stranger' | 'mute'

export interface VoteResponseMessage extends Addressed {
  readonly type: 'vote-response'
  readonly isPreVote: boolean
  readonly isGranted: boolean
  readonly refusal: VoteRefusal
  /** See `RaftState.backsLease`. */
  readonly backsLease: boolean
}

export interface AppendMessage extends Addressed {
  readonly type: 'append'
  /** The entries follow this position, whose term is `prevTerm`. */
  readonly prevEnd: number
  readonly prevTerm: number
  /** The leader's commit position. */
  readonly commit: number
  readonly entries: readonly Entry[]
}

export interface AppendResponseMessage extends Addressed {
  readonly type: 'append-response'
  readonly isRejected: boolean
  /** The `prevEnd` of the rejected request. Unused on success. */
  readonly prevEnd: number
  /** The sender's log is durable and matches the leader's up to here. Unused when rejected. */
  readonly match: number
  /** When rejected: the last position of the sender's log that may match, and its term. */
  readonly hintEnd: number
  readonly hintTerm: number
}

export interface HeartbeatMessage extends Addressed {
  readonly type: 'heartbeat'
  /** The commit position, capped at what the receiver has acknowledged. */
  readonly commit: number
  /** Echoed in the response, which confirms leadership for ReadIndex. */
  readonly round: number
}

export interface HeartbeatResponseMessage extends Addressed {
  readonly type: 'heartbeat-response'
  readonly round: number
  /** The sender's log end offset. */
  readonly endOffset: number
  /** Whether the sender has disk space for another entry. */
  readonly hasDiskSpace: boolean
}

/** One chunk of a snapshot. */
export interface SnapshotMessage extends Addressed {
  readonly type: 'snapshot'
  readonly snapshot: SnapshotId
  readonly membership: Membership
  readonly position: number
  readonly data: Buffer
}

export interface SnapshotResponseMessage extends Addressed {
  readonly type: 'snapshot-response'
  readonly snapshot: SnapshotId
  /** The number of bytes received so far, which is where the next chunk starts. */
  readonly position: number
}

/** Tells the target of a leadership transfer to start an election immediately (thesis 3.10). */
export interface TimeoutNowMessage extends Addressed {
  readonly type: 'timeout-now'
}

/** Asks the leader to replicate to a learner. The learner sends it to every voter it knows. */
export interface FollowMessage extends Addressed {
  readonly type: 'follow'
  /** The learner, which differs from the sender if the message was forwarded to the leader. */
  readonly nodeId: number
}

/** A follower's ReadIndex request (thesis 6.4). */
export interface ReadMessage extends Addressed {
  readonly type: 'read'
  readonly context: number
}

export interface ReadResponseMessage extends Addressed {
  readonly type: 'read-response'
  readonly context: number
  /** The read index, or -1 if the sender cannot provide one. */
  readonly offset: number
}

export type Message =
  | VoteMessage
  | VoteResponseMessage
  | AppendMessage
  | AppendResponseMessage
  | HeartbeatMessage
  | HeartbeatResponseMessage
  | SnapshotMessage
  | SnapshotResponseMessage
  | TimeoutNowMessage
  | FollowMessage
  | ReadMessage
  | ReadResponseMessage

export type MessageType = Message['type']

/** Estimates the size of a message in bytes, in memory and on the wire. */
export function sizeOf(message: Message): number {
  let bytes = 64
  if (message.type === 'append') {
    for (const entry of message.entries) bytes += 32 + entry.data.length
  } else if (message.type === 'snapshot') {
    bytes += message.data.length + 32 * message.membership.voters.length
  }
  return bytes
}
