/** Server metrics, kept as plain fields that the metrics endpoint reads. */

import { BYTES_BUCKETS, Histogram, SECONDS_BUCKETS } from '../../base/metrics.ts'
import type { CloseReason } from './managed-connection.ts'
import { Rejections } from './rejections.ts'
import type { Ticket } from './ticket.ts'

export class ApiCounters {
  readonly name: string
  succeeded = 0
  failed = 0
  /** The failed requests, without redirections and other ordinary parts of the protocol. */
  rejected = 0
  /** Requests that got no response because the connection closed. */
  dropped = 0
  /** Requests that took `SLOW_MS` longer than their allowed wait. */
  slow = 0
  /** Requests that have arrived from any client but `odradek cluster verify`. */
  fromApplications = 0
  /** Count by error code. */
  readonly errors = new Map<number, number>()
  /** Time from receiving the whole request to writing its response to the socket. */
  readonly seconds = new Histogram(SECONDS_BUCKETS)
  /** Local processing time and the wait that follows it, sampled for one request in 17. */
  readonly localSeconds = new Histogram(SECONDS_BUCKETS)
  readonly waitSeconds = new Histogram(SECONDS_BUCKETS)
  readonly requestBytes = new Histogram(BYTES_BUCKETS)
  readonly responseBytes = new Histogram(BYTES_BUCKETS)

  constructor(name: string) {
    this.name = name
  }
}

const SOFTWARE_NAMES_MAX = 20
/** Odd, so that two alternating kinds of request are both sampled. */
const PHASES_EVERY = 17
const SLOW_MS = 1000
const OTHER = 'other'

export class ServerProbe {
  inFlight = 0
  inFlightBytes = 0
  bytesIn = 0
  bytesOut = 0
  /** By listener. */
  readonly openConnections = new Map<string, number>()
  readonly openedConnections = new Map<string, number>()
  /** By listener, then by reason. */
  readonly closedConnections = new Map<string, Map<CloseReason, number>>()
  /** Open connections by client software (KIP-511). After 20 kinds, the rest are 'other'. */
  readonly softwareConnections = new Map<string, number>()
  /** Number of delayed fetches (the fetch purgatory size). */
  waitingFetches = 0
  readonly apis: (ApiCounters | undefined)[] = []
  readonly admissionSeconds = new Histogram(SECONDS_BUCKETS)
  readonly rejections = new Rejections()

  #untimed = 0

  /** Returns true for one request in 17, because reading the clock has a cost. */
  timesPhases(): boolean {
    this.#untimed = (this.#untimed + 1) % PHASES_EVERY
    return this.#untimed === 0
  }

  /** Creates an API's counters. `name` is the API's name in the protocol. */
  register(key: number, name: string): void {
    this.apis[key] = new ApiCounters(name)
  }

  onAnswered(ticket: Ticket, nowMs: number): void {
    this.inFlight--
    this.inFlightBytes -= ticket.requestBytes
    const api = this.apis[ticket.apiKey]
    if (api === undefined) return
    if (ticket.error === 0) api.succeeded++
    else {
      api.failed++
      increment(api.errors, ticket.error)
    }
    api.seconds.observe((nowMs - ticket.receivedMs) / 1000)
    if (nowMs - ticket.receivedMs > ticket.allowedWaitMs + SLOW_MS) api.slow++
    if (ticket.localMs > 0) {
      api.localSeconds.observe((ticket.localMs - ticket.receivedMs) / 1000)
      api.waitSeconds.observe(Math.max(0, nowMs - ticket.localMs) / 1000)
    }
    api.requestBytes.observe(ticket.requestBytes)
    if (ticket.chunk !== undefined) api.responseBytes.observe(ticket.end - ticket.start)
    else if (ticket.partedBytes > 0) api.responseBytes.observe(ticket.partedBytes)
  }

  /** `onAnswered` or `onUnanswered` must follow. */
  onReceived(ticket: Ticket): void {
    this.inFlight++
    this.inFlightBytes += ticket.requestBytes
  }

  onUnanswered(ticket: Ticket): void {
    this.inFlight--
    this.inFlightBytes -= ticket.requestBytes
    const api = this.apis[ticket.apiKey]
    if (api !== undefined) api.dropped++
  }

  onOpened(listener: string): void {
    increment(this.openConnections, listener)
    increment(this.openedConnections, listener)
  }

  onClosed(listener: string, reason: CloseReason): void {
    this.openConnections.set(listener, (this.openConnections.get(listener) ?? 0) - 1)
    this.onRejected(listener, reason)
  }

  /** Counts a closed connection without changing the number of open ones. */
  onRejected(listener: string, reason: CloseReason): void {
    let reasons = this.closedConnections.get(listener)
    if (reasons === undefined) {
      reasons = new Map()
      this.closedConnections.set(listener, reasons)
    }
    increment(reasons, reason)
  }

  /** Returns the key under which the connection is counted, to pass to `onSoftwareGone`. */
  onSoftware(name: string, version: string): string {
    const kind = `${name} ${version}`
    const isKnown = this.softwareConnections.has(kind)
    const row = isKnown || this.softwareConnections.size < SOFTWARE_NAMES_MAX ? kind : OTHER
    increment(this.softwareConnections, row)
    return row
  }

  onSoftwareGone(row: string): void {
    const left = (this.softwareConnections.get(row) ?? 0) - 1
    if (left > 0) this.softwareConnections.set(row, left)
    else this.softwareConnections.delete(row)
  }
}

function increment<K>(counts: Map<K, number>, key: K): void {
  counts.set(key, (counts.get(key) ?? 0) + 1)
}
