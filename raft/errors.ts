/** The errors with which the requests to a Raft member are rejected. */

/**
 * Another node is the leader, or this one has stopped. A proposal that fails with this error may
 * still have been committed.
 */
export class NotLeaderError extends Error {
  override readonly name = 'NotLeaderError'
}

/** The request was rejected before any append, such as a proposal that exceeds a limit. */
export class ProposalRefusedError extends Error {
  override readonly name = 'ProposalRefusedError'
}

/** A wait or a leadership transfer timed out. */
export class QuorumTimeoutError extends Error {
  override readonly name = 'QuorumTimeoutError'
}
