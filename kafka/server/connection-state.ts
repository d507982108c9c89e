/** The phases of a client connection, and the backpressure rules that decide when it is read. */
import type { Claim } from './admission.ts'
import type { FrameCutter } from './frames.ts'
import type { MemoryAccountant } from './memory.ts'
import type { ServerOptions } from './options.ts'
import type { ServerProbe } from './probe.ts'
import type { ResponseQueue } from './response-queue.ts'

/**
 * - `open`: requests are read and handled.
 * - `hungUp`: the socket has closed, but requests that arrived whole are still waiting. They are
 *   handled under the same rules as before, because a client need not wait for its responses.
 * - `draining`: no further request is handled, and the pending responses are sent.
 * - `ending`: the stream has been ended, and the client has yet to close its side.
 * - `closing`: the socket has been destroyed, and its close event is due.
 * - `closed`: everything has been released.
 */
export type Phase = 'open' | 'hungUp' | 'draining' | 'ending' | 'closing' | 'closed'

export interface ConnectionState {
  phase: Phase
  /** When the client's throttle time ends, or 0 if it is not throttled. */
  throttledUntilMs: number
  /** Set while a large request is being received. */
  claim: Claim | undefined
  /** The bytes that the socket has not passed to the kernel yet. */
  unsentBytes: number
  readonly frames: Pick<FrameCutter, 'gatheredBytes' | 'missingBytes'>
  readonly responses: Pick<ResponseQueue, 'isBlocked' | 'unanswered' | 'requestBytes' | 'owedBytes'>
  /** The requests that wait for worker threads. */
  readonly waiting: { readonly length: number }
}

export interface ServerLoad {
  readonly options: Pick<ServerOptions, 'unansweredMax' | 'waitingResponseBytesMax'>
  readonly probe: Pick<ServerProbe, 'inFlightBytes'>
  readonly memory: Pick<MemoryAccountant, 'isExhausted'>
}

export type PauseReason =
  | 'closing'
  | 'quota' // the client is throttled
  | 'order' // a request that runs alone is in progress
  | 'responses' // the pending responses exceed their limits
  | 'backlog' // the node is busy, and the connection has used its share
  | 'workers' // enough of its requests are waiting for worker threads
  | 'turn' // a whole request awaits its turn in the admission queue
  | 'credit' // a large request awaits credit in the admission queue

/**
 * While the node's unanswered requests have `BUSY_BYTES`, a connection with `SHARE_BYTES` of them
 * waits for its own responses. Further requests would only lengthen the queues of the disk and of
 * replication.
 */
const BUSY_BYTES = 8 * 1024 * 1024
const SHARE_BYTES = 128 * 1024
/** The requests of one connection that may wait for workers, like a producer's in-flight limit. */
const WAITING_MAX = 5

/** Returns undefined if the socket is to be read. */
export function whyNotReading(state: ConnectionState, load: ServerLoad): PauseReason | undefined {
  const { frames, claim } = state
  // Reading on until a request has to wait is how a client's disconnect is noticed.
  if (frames.gatheredBytes === 0 && state.throttledUntilMs === 0) return undefined
  const reason = whyNotAccepting(state, load)
  if (reason !== undefined) return reason
  if (frames.missingBytes === 0) return 'turn'
  return claim?.state === 'waiting' ? 'credit' : undefined
}

/** The reasons of `whyNotReading` that also keep the next request in the receive buffer. */
export function whyNotAccepting(state: ConnectionState, load: ServerLoad): PauseReason | undefined {
  const reason = whyNotHandling(state, load)
  if (reason !== undefined) return reason
  const isOverShare = state.responses.requestBytes >= SHARE_BYTES
  if (isOverShare && load.probe.inFlightBytes >= BUSY_BYTES) return 'backlog'
  return state.waiting.length >= (load.memory.isExhausted ? 1 : WAITING_MAX) ? 'workers' : undefined
}

/** The reasons of `whyNotAccepting` that also stop a request that a worker has returned. */
export function whyNotHandling(
  { phase, throttledUntilMs, responses, unsentBytes }: ConnectionState,
  { options }: ServerLoad,
): PauseReason | undefined {
  if (phase !== 'open' && phase !== 'hungUp') return 'closing'
  if (throttledUntilMs > 0) return 'quota'
  if (responses.isBlocked) return 'order'
  const isTooLarge = responses.owedBytes + unsentBytes > options.waitingResponseBytesMax
  return isTooLarge || responses.unanswered >= options.unansweredMax ? 'responses' : undefined
}
