/**
 * One client connection. Splits the byte stream into frames, dispatches the requests, and sends the
 * responses in request order. `connection-state.ts` has its phases and its backpressure rules.
 *
 * Produce and Fetch (the hot requests) are pipelined: they may start while earlier ones await their
 * responses. Other requests run one at a time and block all later requests until they complete, so
 * a client sees their effects in order.
 *
 * Invariants:
 * - Malformed input affects only this connection.
 * - Nothing is sent after `close`.
 * - A request in progress reaches the connection only through its ticket and the client's handle.
 *   Both let go of it when it closes, so a request that waits does not keep it in memory.
 */

import type { Timer } from '../../base/clock.ts'
import type { Connection, ConnectionHandler, SocketThread } from '../../base/network.ts'
import type { Flushable } from '../../base/turn.ts'
import type { BatchSummaries } from '../../base/wire/batch/batch-summary.ts'
import { SIZE_BYTES } from '../../base/wire/frame.ts'
import { WireError } from '../../base/wire/reader.ts'
import { type Applicant, LARGE_BYTES } from './admission.ts'
import { type Arrival, ConnectedClient, ConnectionHandle } from './connected-client.ts'
import {
  type ConnectionState,
  type PauseReason,
  whyNotAccepting,
  whyNotHandling,
  whyNotReading,
} from './connection-state.ts'
import type { ServerDeps } from './deps.ts'
import { FrameCutter, type FrameOwner } from './frames.ts'
import type { CloseReason } from './managed-connection.ts'
import { ResponseQueue } from './response-queue.ts'
import { API_VERSIONS, FETCH, PRODUCE, Ticket, type TicketOwner } from './ticket.ts'
import { WaitingRequests } from './waiting-requests.ts'

/** Must be at least the socket's write buffer limit, so that `onDrain` is sure to follow. */
const CONGESTED_BYTES = 128 * 1024
/** The assumed expansion of a connection's first request. */
const UNKNOWN_EXPANSION = 8

export class KafkaConnection
  implements ConnectionHandler, Flushable, Applicant, FrameOwner, TicketOwner
{
  queued = false
  readBytesMax = LARGE_BYTES
  producerId = -1
  readonly client: ConnectedClient
  readonly #socket: Connection
  readonly #deps: ServerDeps
  readonly #handle: ConnectionHandle
  readonly #frames: FrameCutter
  readonly #waiting: WaitingRequests
  readonly #responses: ResponseQueue
  readonly #state: ConnectionState
  readonly #onGone: () => void
  readonly #out: Uint8Array[] = []
  /** When bytes were last received or sent. */
  #activeMs: number
  #flushedBytes = 0
  #pause: PauseReason | undefined
  #closeReason: CloseReason = 'client'
  #throttle: Timer | undefined
  /** The work for the last Produce request beyond its size, which predicts that for the next. */
  #workBytes: number | undefined

  constructor(deps: ServerDeps, arrival: Arrival) {
    this.#socket = arrival.connection
    this.#deps = deps
    this.#onGone = arrival.onGone
    this.#handle = new ConnectionHandle(this, deps.clock)
    this.client = new ConnectedClient(deps, arrival, this.#handle)
    this.#frames = new FrameCutter(this, deps.pool, deps.options)
    this.#waiting = new WaitingRequests(deps, this)
    this.#responses = new ResponseQueue(deps.probe)
    this.#state = {
      phase: 'open',
      throttledUntilMs: 0,
      claim: undefined,
      unsentBytes: 0,
      frames: this.#frames,
      responses: this.#responses,
      waiting: this.#waiting.requests,
    }
    this.#activeMs = this.#handle.openedMs
  }

  get #isServing(): boolean {
    return this.#state.phase === 'open' || this.#state.phase === 'hungUp'
  }

  get #isResponding(): boolean {
    return this.#isServing || this.#state.phase === 'draining'
  }

  // Reading

  onBytes(slab: Buffer, start: number, end: number): void {
    if (!this.#isServing) return
    const deps = this.#deps
    this.#activeMs = deps.clock.monotonicMs()
    deps.probe.bytesIn += end - start
    const frames = this.#frames
    frames.feed(slab, start, end)
    if (frames.gatheredBytes > 0 || this.#pause !== undefined) this.#updateReading()
    // A slow sender is read on without credit, so its reads are no larger than they need to be.
    this.readBytesMax = deps.readAheadBytes() + Math.min(frames.missingBytes, 4 * (end - start))
  }

  /** Called when a wait for the node or for a quota has ended, which was no stall of the client. */
  onAdmitted(): void {
    this.#activeMs = this.#deps.clock.monotonicMs()
    this.#proceed()
  }

  /** Handles the requests that can start now, and moves on to the next phase once it is due. */
  #proceed(): void {
    if (!this.#isResponding) return
    const state = this.#state
    if (state.waiting.length > 0) {
      const canHandle = () => whyNotHandling(state, this.#deps) === undefined
      this.#waiting.handleReady(
        ({ lent, sizeBytes, receivedMs, summaries }) =>
          canHandle() && this.#dispatch(lent, 0, sizeBytes, receivedMs, summaries),
      )
      if (!canHandle()) this.#waiting.returnCredit()
    }
    this.#frames.proceed()
    const hasRequests = state.waiting.length > 0 || this.#frames.missingBytes === 0
    if (state.phase === 'hungUp' && !hasRequests) this.#finish()
    else if (state.phase === 'draining' && this.#responses.unanswered === 0) this.#end()
    else this.#updateReading()
  }

  #updateReading(): void {
    if (this.#state.phase === 'closing') return
    const { gatheredBytes, missingBytes, sizeBytes } = this.#frames
    // A connection that waits for its own reasons must not keep others waiting.
    if (gatheredBytes === 0 || !this.isAccepting()) this.#releaseClaim()
    else if (missingBytes > 0) this.#askForCredit(sizeBytes)
    this.#setPause(whyNotReading(this.#state, this.#deps))
  }

  #setPause(reason: PauseReason | undefined): void {
    const wasReading = this.#pause === undefined
    this.#pause = reason
    if (wasReading && reason !== undefined) this.#socket.pause()
    else if (!wasReading && reason === undefined) this.#socket.resume()
  }

  /** Mutes the connection for the throttle time (KIP-219). */
  throttle(waitMs: number): void {
    const untilMs = this.#deps.clock.monotonicMs() + waitMs
    if (!this.#isServing || untilMs <= this.#state.throttledUntilMs) return
    this.#throttle?.cancel()
    this.#state.throttledUntilMs = untilMs
    this.client.onThrottled(waitMs)
    this.#throttle = this.#deps.clock.after(waitMs, () => {
      this.#endThrottle()
      this.onAdmitted()
    })
    this.#updateReading()
  }

  #endThrottle(): void {
    this.#throttle?.cancel()
    this.#state.throttledUntilMs = 0
  }

  // Admission

  get thread(): SocketThread | undefined {
    return this.#socket.thread
  }

  get isNew(): boolean {
    return this.#workBytes === undefined
  }

  #costOf(sizeBytes: number): number {
    return sizeBytes + (this.#workBytes ?? sizeBytes * UNKNOWN_EXPANSION)
  }

  /** Returns false if the request must not be read until `onAdmitted`. */
  #askForCredit(sizeBytes: number): boolean {
    if (sizeBytes < LARGE_BYTES) return true
    this.#state.claim ??= this.#deps.admission.claim(this, sizeBytes, this.#costOf(sizeBytes))
    return this.#deps.admission.mayRead(this.#state.claim)
  }

  #releaseClaim(): void {
    this.#deps.admission.release(this.#state.claim)
    this.#state.claim = undefined
  }

  // Requests

  isAccepting(): boolean {
    return whyNotAccepting(this.#state, this.#deps) === undefined
  }

  onFrame(buffer: Buffer, start: number, end: number): boolean {
    const state = this.#state
    if (!this.#askForCredit(end - start)) return false
    if (state.claim !== undefined) this.#deps.admission.onReceived(state.claim)
    const tasks = this.#waiting.tasksOf(this.client.permissions, buffer, start, end)
    if (tasks !== undefined || state.waiting.length > 0) {
      this.#waiting.add(buffer.subarray(start, end), this.#activeMs, tasks, state.claim)
      state.claim = undefined
    } else if (!this.#dispatch(buffer, start, end, this.#activeMs, undefined)) return false
    this.#releaseClaim()
    return true
  }

  /** Returns false if the request must wait for a later turn. */
  #dispatch(
    buffer: Buffer,
    start: number,
    end: number,
    receivedMs: number,
    summaries: BatchSummaries | undefined,
  ): boolean {
    const { header, hot, admission } = this.#deps
    const { client } = this
    header.apiKey = -1
    header.apiVersion = -1
    try {
      header.parse(buffer, start, end)
      const { apiKey } = header
      if (apiKey === PRODUCE && !admission.mayWork(this, this.#costOf(end - start))) return false
      if (client.reauthentication?.allows(apiKey, receivedMs) === false) {
        this.reject('denied', 'the SASL session expired without re-authentication')
        return true
      }
      client.onRequest(header, buffer, receivedMs)
      hot.receivedMs = receivedMs
      hot.requestBytes = SIZE_BYTES + end - start
      hot.summaries = summaries
      if (client.account === undefined) this.#route(buffer, start, end)
      else client.account.timed(this.#route.bind(this, buffer, start, end))
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.reject('malformed', 'malformed request', {
        apiKey: header.apiKey,
        apiVersion: header.apiVersion,
        sizeBytes: end - start,
        reason: error.message,
      })
    }
    return true
  }

  /** Passes the request whose header has just been parsed to its handler. */
  #route(buffer: Buffer, start: number, end: number): void {
    const { slow, header, hot, reader } = this.#deps
    const { apiKey, apiVersion, correlationId } = header
    const api = slow.find(apiKey)
    const isServed = api?.serves(apiVersion) === true
    if (isServed && (apiKey === PRODUCE || apiKey === FETCH)) {
      header.openBody(reader, buffer, end, api.isFlexible(apiVersion))
      hot.apiVersion = apiVersion
      hot.correlationId = correlationId
      if (apiKey === FETCH) this.#deps.fetch.accept(this, hot, reader)
      else this.#produce(end - start)
    } else if (api?.handle !== undefined && (isServed || apiKey === API_VERSIONS)) {
      const ticket = new Ticket()
      ticket.open(this, apiKey, apiVersion, correlationId)
      ticket.receivedMs = hot.receivedMs
      ticket.requestBytes = hot.requestBytes
      ticket.throttleMs = this.client.account?.request() ?? 0
      this.accept(ticket)
      // Copy the frame, because the handler may keep references into it.
      slow.serve(api, ticket, Buffer.from(buffer.subarray(start, end)), this.client)
    } else this.reject('unsupported', 'unsupported API key or version', { apiKey, apiVersion })
  }

  #produce(sizeBytes: number): void {
    const { reader, hot, admission, produce } = this.#deps
    const throttleMs = this.client.account?.produce(hot.requestBytes) ?? 0
    hot.throttleMs = throttleMs
    const workBytes = produce.accept(this, hot, reader)
    admission.onWork(this, this.#costOf(sizeBytes), sizeBytes + workBytes)
    this.#workBytes = workBytes
    if (hot.summaries) for (const one of hot.summaries.values()) this.#workBytes += one.recordBytes
    if (throttleMs > 0) this.throttle(throttleMs)
  }

  // Responses

  accept(ticket: Ticket): void {
    this.#responses.push(ticket)
  }

  onPlanned(ticket: Ticket): void {
    this.#responses.onPlanned(ticket)
  }

  get isCongested(): boolean {
    return this.#state.unsentBytes >= CONGESTED_BYTES
  }

  onDone(ticket: Ticket): void {
    this.client.onResponse(ticket)
    this.#responses.onDone(ticket)
    if (ticket.throttleMs > 0) this.throttle(ticket.throttleMs)
    if (!this.queued) this.#deps.turn.connections(this)
  }

  /** Sends all ready responses in one write at the end of the event loop iteration. */
  flush(): void {
    this.send()
    this.#proceed()
  }

  onDrain(): void {
    this.#settle()
    this.#proceed()
  }

  send(): void {
    if (!this.#isResponding) return
    if (this.#responses.hasReady) {
      const nowMs = this.#deps.clock.monotonicMs()
      const bytes = this.#responses.collect(this.#out, nowMs)
      if (bytes > 0 && this.#state.phase !== 'hungUp') {
        if (this.#state.unsentBytes === 0) this.#activeMs = nowMs
        this.#deps.probe.bytesOut += bytes
        this.#socket.write(this.#out)
      }
      this.#out.length = 0
    }
    this.#settle()
  }

  /** Releases the buffers that the socket has flushed. */
  #settle(): void {
    const state = this.#state
    state.unsentBytes = state.phase === 'hungUp' ? 0 : this.#socket.queuedBytes()
    this.#responses.settle(state.unsentBytes)
    const flushedBytes = this.#responses.writtenBytes - state.unsentBytes
    if (flushedBytes > this.#flushedBytes) this.#activeMs = this.#deps.clock.monotonicMs()
    this.#flushedBytes = flushedBytes
    if (!this.isCongested) this.#responses.onWritable()
  }

  // Closing

  sweep(nowMs: number): void {
    if (this.#isServing && this.client.reauthentication?.isRevoked?.() === true) {
      const { principal } = this.client
      this.client.onRejected('denied', 'the credential was deleted or replaced', { principal })
      this.drain('denied')
    }
    if (this.#state.phase === 'ending') {
      // A client that neither reads nor closes would keep its connection and its responses.
      this.#settle()
      if (nowMs - this.#activeMs > this.#deps.options.stallMs) this.close('stalled')
    }
    if (!this.#isResponding) return
    if (this.#responses.holdsChunks || this.#state.unsentBytes > 0) this.#settle()
    const { unsentBytes, waiting } = this.#state
    const { gatheredBytes } = this.#frames
    const restMs = nowMs - this.#activeMs
    const { options, memory } = this.#deps
    const isAnswered = this.#responses.unanswered + waiting.length === 0
    const isWaitedFor = memory.waiterCount > 0
    const isThrottled = this.#pause === 'quota'
    // A connection that waits for the node is neither stalled nor idle. A throttled one waits for
    // its own quota, so it can become idle, and must not hold memory that others are waiting for.
    const awaitsNode = this.#pause !== undefined && !isThrottled
    const isExcused = awaitsNode || (isThrottled && !isWaitedFor)
    const isStuck = unsentBytes > 0 || (gatheredBytes > 0 && isAnswered && !isExcused)
    if (isStuck && restMs > options.stallMs) {
      const message = 'the client stopped reading responses or stalled in the middle of a request'
      this.reject('stalled', message, { unsentBytes, gatheredBytes })
    } else if (restMs > options.idleMs && isAnswered && !awaitsNode) this.close('idle')
  }

  onClose(error: Error | undefined): void {
    // A connection that was idle had no batch in flight.
    if (this.#closeReason !== 'idle') this.#deps.produce.onInterrupted(this.producerId)
    if (this.#isResponding) this.#closeReason = error === undefined ? 'client' : 'broken'
    if (this.#state.phase === 'open') {
      this.#state.phase = 'hungUp'
      this.onDrain()
    } else this.#finish()
  }

  drain(reason: CloseReason): void {
    if (this.#state.phase === 'hungUp') this.close(reason)
    if (this.#state.phase !== 'open') return
    this.#state.phase = 'draining'
    this.#closeReason = reason
    // Stop throttling, because the end of the stream must be read.
    this.#endThrottle()
    this.#responses.hurry()
    this.#handle.notify(false)
    this.#deps.turn.connections(this)
  }

  #end(): void {
    this.#state.phase = 'ending'
    this.#dropRequests()
    // A paused socket would never see the client close its side.
    this.#setPause(undefined)
    this.#socket.end()
  }

  reject(reason: CloseReason, message: string, fields?: Record<string, unknown>): void {
    if (!this.#isResponding) return
    this.client.onRejected(reason, message, fields)
    this.close(reason)
  }

  close(reason: CloseReason): void {
    const { phase } = this.#state
    if (phase === 'closing' || phase === 'closed') return
    if (phase !== 'ending') this.#closeReason = reason
    this.#state.phase = 'closing'
    this.#frames.close()
    // Nothing is released yet, because the caller may be handling one of the requests.
    if (phase === 'hungUp') this.#deps.clock.soon(() => this.#finish())
    else this.#socket.destroy()
  }

  #finish(): void {
    this.#state.phase = 'closed'
    this.#handle.notify(true)
    this.#endThrottle()
    this.#dropRequests()
    this.#responses.abandon()
    this.client.onClosed(this.#closeReason)
    this.#onGone()
  }

  /** Returns the memory and the credit of the requests that will never be handled. */
  #dropRequests(): void {
    this.#waiting.close()
    this.#frames.close()
    this.#releaseClaim()
  }
}
