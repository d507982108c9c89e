export type CloseReason =
  | 'client' // the client closed the connection
  | 'broken' // a socket error
  | 'malformed' // an invalid request
  | 'unsupported' // an unsupported API or version
  | 'idle'
  | 'stalled' // the client stopped reading, or stopped mid-frame
  | 'late_request' // a transactional producer may have abandoned the connection
  | 'no_controller' // the client kept asking a node that has no controller
  | 'produce_error' // the only way to report an error with acks=0
  | 'failed' // a handler failed
  | 'denied' // authentication failed, or the credential has ended
  | 'limit' // too many connections
  | 'stopping'

/** The operations that the server performs on each connection. */
export interface ManagedConnection {
  /** Stops reading from the connection for `waitMs`. */
  throttle(waitMs: number): void
  /** Called periodically to close the connection if it is stalled, idle or revoked. */
  sweep(nowMs: number): void
  /** Stops handling requests, sends the pending responses, and then ends the stream. */
  drain(reason: CloseReason): void
  /** Closes immediately, even while draining. Unsent responses are dropped. */
  close(reason: CloseReason): void
}
