/**
 * The timeout of a connection's pings. It grows when this process itself delays them, because
 * reconnecting would only make that worse:
 * - Behind a large message on a long link, each new connection would repeat TCP's slow start.
 * - When the event loop keeps stalling, each TLS handshake would make other pings time out.
 *
 * grpc-js passes its option to `setTimeout` for every ping, which calls `valueOf`.
 */
import type { Clock, Timer } from '../base/clock.ts'
import { KEEP_ALIVE_MS, QUEUED_PING_MS, STALLS_PER_SESSION } from '../base/timings.ts'

/** Smaller messages never delay the detection of a failure. */
const LARGE_BYTES = 32 * 1024
/** The rate of a new connection at the longest supported round trip. */
const BYTES_PER_MS = 500
/** The lateness of a timer of this length shows a stall. */
const SAMPLE_MS = 20
const SAMPLE_COUNT = 10

export class PingTimeout {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly #stallsMs: number[]
  #sample: Timer | undefined
  #queuedUntilMs = 0

  /** All connections of a process share `stallsMs`, the most recent samples. */
  constructor(clock: Pick<Clock, 'monotonicMs' | 'after'>, stallsMs: number[]) {
    this.#stallsMs = stallsMs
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
    this.#measure()
    // A single pause says nothing about the next ping.
    const recurringMs = this.#stallsMs.toSorted((a, b) => b - a)[1] ?? 0
    const stalledMs = Math.min(STALLS_PER_SESSION * recurringMs, QUEUED_PING_MS)
    return Math.max(KEEP_ALIVE_MS + this.#queuedMs(), stalledMs)
  }

  close(): void {
    this.#sample?.cancel()
  }

  #measure(): void {
    const dueMs = this.#clock.monotonicMs() + SAMPLE_MS
    this.#sample ??= this.#clock.after(SAMPLE_MS, () => {
      this.#sample = undefined
      this.#stallsMs.push(this.#clock.monotonicMs() - dueMs)
      if (this.#stallsMs.length > SAMPLE_COUNT) this.#stallsMs.shift()
    })
  }

  #queuedMs(): number {
    return Math.max(0, this.#queuedUntilMs - this.#clock.monotonicMs())
  }
}
