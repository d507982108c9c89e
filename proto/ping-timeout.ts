/**
 * The timeout of a connection's pings, which grows while they wait behind large messages. On a long
 * link, TCP's slow start would otherwise close each new connection before a message got through.
 *
 * grpc-js passes its option to `setTimeout` for every ping, which calls `valueOf`.
 */
import type { Clock } from '../base/clock.ts'
import { KEEP_ALIVE_MS, QUEUED_PING_MS } from '../base/timings.ts'

/** Smaller messages never delay the detection of a failure. */
const LARGE_BYTES = 32 * 1024
/** The rate of a new connection at the longest supported round trip. */
const BYTES_PER_MS = 500

export class PingTimeout {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #queuedUntilMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The serializer of the connection's messages, which are already bytes. */
  readonly serialize = (message: Buffer): Buffer => {
    if (message.length < LARGE_BYTES) return message
    const queuedMs = Math.min(this.#queuedMs() + message.length / BYTES_PER_MS, QUEUED_PING_MS)
    this.#queuedUntilMs = this.#clock.monotonicMs() + queuedMs
    return message
  }

  valueOf(): number {
    return KEEP_ALIVE_MS + this.#queuedMs()
  }

  #queuedMs(): number {
    return Math.max(0, this.#queuedUntilMs - this.#clock.monotonicMs())
  }
}
