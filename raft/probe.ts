/** Raft metrics, kept as plain fields that the metrics endpoint reads. */
import { Histogram, SECONDS_BUCKETS } from '../base/metrics.ts'

/** Counts unsuccessful campaigns by outcome. */
export class ElectionEndings {
  /** Real elections that were rejected or won by another member. */
  lost = 0
  /** Campaigns in which too few voters responded in time. */
  timeout = 0
  /** Pre-votes that a quorum rejected. */
  preVoteDenied = 0
}

export class RaftProbe {
  readonly endings = new ElectionEndings()
  /** Real elections started, not counting pre-votes. */
  elections = 0
  electionsWon = 0
  /** Changes of the known leader or term. */
  leaderChanges = 0
  proposals = 0
  proposalsRefused = 0
  /** Time from proposing an entry to applying it. */
  readonly commitSeconds = new Histogram(SECONDS_BUCKETS)
  /** Duration of each fsync of the log. */
  readonly syncSeconds = new Histogram(SECONDS_BUCKETS)
  /** Heartbeat round-trip time, by peer node ID. */
  readonly roundTrips = new Map<number, Histogram>()
  appendedBytes = 0
  snapshotsInstalled = 0
  /** Snapshots that this member took of its own state. */
  snapshotsTaken = 0
  /** Snapshots sent to lagging members, counted when the last chunk is sent. */
  snapshotsSent = 0
  /** Size of the latest snapshot, or 0 if there is none. */
  snapshotSizeBytes = 0
  messagesSent = 0
  messagesReceived = 0
  /** Messages dropped because the mailbox was full. */
  messagesDropped = 0
}
