/**
 * One client connection. Splits the byte stream into frames, dispatches the requests, and sends the
 * responses in request order.
 *
 * Produce and Fetch (the hot requests) are pipelined: they may start while earlier ones await their
 * responses. Other requests run one at a time and block all later requests until they complete, so
 * a client sees their effects in order.
 *
 * Invariants:
 * - Malformed input affects only this connection.
 * - Backpressure: the socket is not read while the pending responses exceed their limits, while the
 *   client is throttled by a quota, or while its request awaits admission.
 * - Nothing is sent after `close`.
 */

import { AssertionFailed } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import { stackOf } from '../../base/errors.ts'
import type { Connection, ConnectionHandler } from '../../base/network.ts'
import type { Flushable } from '../../base/turn.ts'
import type { BatchSummaries, BatchTask } from '../../base/wire/batch/batch-summary.ts'
import { errorName } from '../../base/wire/errors.ts'
import { type FrameHeader, SIZE_BYTES } from '../../base/wire/frame.ts'
import { WireError } from '../../base/wire/reader.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import type { Api, RequestConnection } from '../api/define.ts'
import { ANONYMOUS, type ClientPermissions } from '../client-permissions.ts'
import { type Applicant, type Claim, LARGE_BYTES } from './admission.ts'
import { API_VERSIONS, FETCH, type Peer, PRODUCE } from './api-dispatch.ts'
import { AuthenticationUnavailable, logUnavailable, type SaslSession } from './auth/sasl-session.ts'
import type { ServerDeps } from './deps.ts'
import type { FetchOwner } from './fetch/fetch.ts'
import { FrameCutter, type FrameOwner } from './frames.ts'
import type { CloseReason } from './probe.ts'
import type { ProduceOwner } from './produce/produce.ts'
import type { ClientAccount } from './quotas.ts'
import { MISSING_TOPIC, type Rejection } from './rejections.ts'
import { isMissingTopic, isRejection } from './response-errors.ts'
import { ResponseQueue } from './response-queue.ts'
import { Ticket } from './ticket.ts'
import { WaitingRequests } from './waiting-requests.ts'

/**
 * The stall timeout while other connections are waiting for memory. It is short, so that stalled
 * clients release their buffers sooner.
 */
const STALL_MS_SHORT = 3000
/** Must be at least the socket's write buffer limit, so that `onDrain` is sure to follow. */
const CONGESTED_BYTES = 128 * 1024
/**
 * Backpressure: while the node's unanswered requests have `BUSY_BYTES`, a connection with
 * `SHARE_BYTES` of them waits for its own responses. Further requests would only lengthen the
 * queues of the disk and of replication.
 */
const BUSY_BYTES = 8 * 1024 * 1024
const SHARE_BYTES = 128 * 1024
/** The requests of one connection that may wait for workers, like a producer's in-flight limit. */
const WAITING_MAX = 5
/** The assumed expansion of a connection's first request. */
const UNKNOWN_EXPANSION = 8
/** A command may look at a node without a controller, but a client that asks this much is stuck. */
const OUTDATED_COUNT = 3
const OUTDATED_FOR_MS = 1000
/** A quota that only smooths bursts does no harm. */
const THROTTLE_GAP_MS = 15_000
/** A client that asks for a missing topic less often than this is not waiting for it. */
const MISSING_TOPIC_GAP_MS = 90_000
const CLIENT_ID_BYTES_MAX = 200

/** Coordinators keep this handle, so it must not retain a closed connection and its buffers. */
class ConnectionHandle implements RequestConnection {
  readonly openedMs: number
  firstUsedMs = Number.POSITIVE_INFINITY
  target: KafkaConnection | undefined
  #listeners: Set<(isClosed: boolean) => void> | undefined

  constructor(target: KafkaConnection, openedMs: number) {
    this.target = target
    this.openedMs = openedMs
  }

  get isOpen(): boolean {
    return this.target !== undefined
  }

  closeAfterLateRequest(): void {
    this.target?.closeAfterLateRequest()
  }

  noteOutdated(isLast: boolean): void {
    this.target?.noteOutdated(isLast)
  }

  abandon(): void {
    this.target?.close('no_controller')
  }

  watch(listener: (isClosed: boolean) => void): () => void {
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
    return () => this.#listeners?.delete(listener)
  }

  notify(isClosed: boolean): void {
    for (const listener of [...(this.#listeners ?? [])]) listener(isClosed)
  }
}

export class KafkaConnection
  implements ConnectionHandler, Flushable, Applicant, FrameOwner, ProduceOwner, FetchOwner, Peer
{
  queued = false
  readonly connectionId: number
  readonly listener: string
  readonly clientHost: string
  readonly principal: string
  readonly reauthentication: SaslSession | undefined
  readonly permissions: ClientPermissions
  readonly requestConnection: ConnectionHandle
  /** When bytes were last received or sent. */
  activeMs: number
  readBytesMax = LARGE_BYTES
  readonly #connection: Connection
  readonly #deps: ServerDeps
  readonly #frames: FrameCutter
  readonly #responses: ResponseQueue
  readonly #onGone: (connection: KafkaConnection) => void
  readonly #out: Uint8Array[] = []
  /** Created with the first request for a worker thread. */
  #waiting: WaitingRequests | undefined
  #closeReason: CloseReason | undefined
  #isGone = false
  #isBroken = false
  #isPaused = false
  #isDraining = false
  #drainReason: CloseReason = 'stopping'
  /** True while a request other than Produce or Fetch is in progress. */
  #isBusy = false
  /** Set while a large request is being received. */
  #claim: Claim | undefined
  /** The work for the last Produce request beyond its size, which predicts that for the next. */
  #workBytes: number | undefined
  #unsentBytes = 0
  /** The client's quota account. Set only while quotas are enabled. */
  #account: ClientAccount | undefined
  /** Set while the client is throttled. The socket is not read until the timer fires. */
  #throttle: Timer | undefined
  #throttledUntilMs = 0
  #outdated: { readonly sinceMs: number; count: number } | undefined
  #softwareRow: string | undefined
  /** The client ID of the first request. */
  #clientId: string | undefined
  #isVerifier = false
  readonly remote: string
  software: { readonly name: string; readonly version: string } | undefined = undefined

  constructor(options: {
    connectionId: number
    listener: string
    connection: Connection
    /** The authenticated principal. Omitted on listeners without authentication. */
    principal?: string
    session?: SaslSession
    deps: ServerDeps
    onGone: (connection: KafkaConnection) => void
  }) {
    const { deps } = options
    this.connectionId = options.connectionId
    this.listener = options.listener
    this.clientHost = options.connection.remoteAddress
    this.remote = options.connection.remote
    this.principal = options.principal ?? ANONYMOUS
    this.permissions = deps.permissionsOf({ principal: this.principal, host: this.clientHost })
    this.reauthentication = options.session
    this.#connection = options.connection
    this.#deps = deps
    this.#onGone = options.onGone
    this.#frames = new FrameCutter(this, deps.pool, {
      produceBytesMax: deps.options.requestBytesMax,
      otherBytesMax: deps.options.otherRequestBytesMax,
    })
    this.#responses = new ResponseQueue(deps.probe)
    this.activeMs = deps.clock.monotonicMs()
    this.requestConnection = new ConnectionHandle(this, this.activeMs)
    deps.probe.onOpened(this.listener)
  }

  get isClosed(): boolean {
    return this.#closeReason !== undefined
  }

  get isNew(): boolean {
    return this.#workBytes === undefined
  }

  get fetchQuota(): ClientAccount | undefined {
    return this.#deps.hot.account
  }

  // Socket events

  onBytes(slab: Buffer, start: number, end: number): void {
    if (this.isClosed || this.#isDraining) return
    const deps = this.#deps
    this.activeMs = deps.clock.monotonicMs()
    deps.probe.bytesIn += end - start
    const frames = this.#frames
    frames.feed(slab, start, end)
    if (frames.gatheredBytes > 0 || this.#isPaused) this.#updateReading()
    // A slow sender is read on without credit, so its reads are no larger than they need to be.
    this.readBytesMax = deps.readAheadBytes() + Math.min(frames.missingBytes, 4 * (end - start))
  }

  onAdmitted(): void {
    // The wait was not a stall of the client.
    this.activeMs = this.#deps.clock.monotonicMs()
    if (this.#isGone) this.#finish()
    else this.#proceed()
  }

  onDrain(): void {
    if (this.#isGone) return
    this.#settle()
    this.#proceed()
  }

  onClose(error: Error | undefined): void {
    this.#isGone = true
    this.#isBroken = error !== undefined
    // A client need not wait for its responses, so requests that only await their turn still count.
    for (const { lent, sizeBytes, receivedMs, summaries } of this.#waiting?.requests ?? []) {
      if (this.#canHandle()) this.#dispatch(lent, 0, sizeBytes, receivedMs, summaries)
    }
    this.#waiting?.clear()
    this.#finish()
  }

  /** Ends a connection whose socket has closed, once its last requests have had their turns. */
  #finish(): void {
    if (this.requestConnection.target === undefined) return
    this.#frames.proceed()
    if (this.#frames.missingBytes === 0 && this.isAccepting()) return
    this.requestConnection.target = undefined
    this.requestConnection.notify(true)
    this.#throttle?.cancel()
    this.#closeReason ??= this.#isBroken ? 'broken' : 'client'
    this.#dropRequests()
    this.#responses.abandon()
    if (this.#softwareRow !== undefined) this.#deps.probe.onSoftwareGone(this.#softwareRow)
    this.#deps.probe.onClosed(this.listener, this.#closeReason)
    this.#onGone(this)
  }

  /** Returns the memory and the credit of the requests that will never be handled. */
  #dropRequests(): void {
    this.#waiting?.clear()
    this.#frames.close()
    this.#releaseClaim()
  }

  // Frames

  isAccepting(): boolean {
    const isOverShare =
      this.#responses.requestBytes >= SHARE_BYTES && this.#deps.probe.inFlightBytes >= BUSY_BYTES
    const isFull = this.#waitingCount >= (this.#deps.memory.isExhausted ? 1 : WAITING_MAX)
    return (this.#isGone || !(isOverShare || isFull)) && this.#canHandle()
  }

  get #waitingCount(): number {
    return this.#waiting?.requests.length ?? 0
  }

  #canHandle(): boolean {
    const { options } = this.#deps
    const { unanswered, plannedBytes, readyBytes, heapBytes } = this.#responses
    const owedBytes = plannedBytes + readyBytes + heapBytes + this.#unsentBytes
    return (
      !this.#isBusy &&
      this.#throttle === undefined &&
      !this.isClosed &&
      !this.#isDraining &&
      unanswered < options.unansweredMax &&
      owedBytes <= options.waitingResponseBytesMax
    )
  }

  onBadSize(sizeBytes: number, maxBytes: number, buffer: Buffer, at: number): void {
    const guess = guessProtocol(buffer, at)
    this.#reject('malformed', guess === undefined ? 'invalid request size' : `received ${guess}`, {
      sizeBytes,
      maxBytes,
    })
  }

  onFrame(buffer: Buffer, start: number, end: number): boolean {
    if (this.#isGone) return this.#dispatch(buffer, start, end, this.activeMs, undefined)
    if (!this.#mayRead(end - start)) return false
    if (this.#claim !== undefined) this.#deps.admission.onReceived(this.#claim)
    const tasks = this.#tasksOf(buffer, start, end)
    if (tasks !== undefined || this.#waitingCount > 0) {
      this.#waiting ??= new WaitingRequests(this.#deps, this)
      this.#waiting.add(buffer.subarray(start, end), this.activeMs, tasks, this.#claim)
      this.#claim = undefined
    } else if (!this.#dispatch(buffer, start, end, this.activeMs, undefined)) return false
    this.#releaseClaim()
    return true
  }

  #mayRead(sizeBytes: number): boolean {
    if (sizeBytes < LARGE_BYTES) return true
    this.#claim ??= this.#deps.admission.claim(this, sizeBytes, this.#costOf(sizeBytes))
    return this.#deps.admission.mayRead(this.#claim)
  }

  #costOf(sizeBytes: number): number {
    return sizeBytes + (this.#workBytes ?? sizeBytes * UNKNOWN_EXPANSION)
  }

  #releaseClaim(): void {
    this.#deps.admission.release(this.#claim)
    this.#claim = undefined
  }

  /** Returns the batches of a Produce request, if they are worth a worker thread. */
  #tasksOf(buffer: Buffer, start: number, end: number): BatchTask[] | undefined {
    const { workers, header, reader, slow, produce } = this.#deps
    if (workers === undefined || end - start < workers.worthBytes) return undefined
    try {
      header.parse(buffer, start, end)
      const api = header.apiKey === PRODUCE ? slow.find(PRODUCE) : undefined
      if (!api?.serves(header.apiVersion)) return undefined
      if (api.isFlexible(header.apiVersion)) header.skipTags(buffer, end)
      this.#readBody(buffer, end)
      const tasks = produce.tasksOf(this, header.apiVersion, reader, start)
      const sizeBytes = tasks.reduce((sum, task) => sum + task.end - task.start, 0)
      return sizeBytes >= workers.worthBytes ? tasks : undefined
    } catch (error) {
      // The request is rejected when its turn comes.
      if (error instanceof WireError) return undefined
      throw error
    }
  }

  #readBody(buffer: Buffer, end: number): void {
    const { reader, header } = this.#deps
    reader.buffer = buffer
    reader.position = header.position
    reader.end = end
  }

  /** Returns false if the request must wait for a later turn. */
  #dispatch(
    buffer: Buffer,
    start: number,
    end: number,
    receivedMs: number,
    summaries: BatchSummaries | undefined,
  ): boolean {
    const { header, hot, quotas, admission } = this.#deps
    hot.receivedMs = receivedMs
    hot.summaries = summaries
    hot.account = undefined
    header.apiKey = -1
    header.apiVersion = -1
    try {
      header.parse(buffer, start, end)
      const canWait = header.apiKey === PRODUCE && !(this.#isGone && this.#waitingCount > 0)
      if (canWait && !admission.mayWork(this, this.#costOf(end - start))) return false
      if (this.reauthentication?.allows(header.apiKey, receivedMs) === false) {
        this.#reject('denied', 'the SASL session expired without re-authentication', {})
        return true
      }
      const isServed = quotas.isOn
        ? this.#handleCounted(header, buffer, start, end)
        : this.#handle(header, buffer, start, end)
      if (!isServed) {
        this.#reject('unsupported', 'unsupported API key or version', {
          apiKey: header.apiKey,
          apiVersion: header.apiVersion,
        })
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.#reject('malformed', 'malformed request', {
        apiKey: header.apiKey,
        apiVersion: header.apiVersion,
        sizeBytes: end - start,
        reason: error.message,
      })
    }
    return true
  }

  /** Like `#handle`, but charges the request to the client's quotas. */
  #handleCounted(header: FrameHeader, buffer: Buffer, start: number, end: number): boolean {
    const { hot, quotas } = this.#deps
    const account = quotas.accountOf(this.principal, header, buffer, this.#account)
    this.#account = account
    hot.account = account
    return account.timed(() => this.#handle(header, buffer, start, end))
  }

  /** Returns false if the API or version is not supported. */
  #handle(header: FrameHeader, buffer: Buffer, start: number, end: number): boolean {
    const { slow } = this.#deps
    const { apiKey, apiVersion } = header
    if (this.#clientId === undefined) {
      this.#clientId = shortClientId(header, buffer)
      this.#isVerifier = this.#clientId.startsWith(VERIFY_PREFIX)
    }
    const api = slow.find(apiKey)
    if (api === undefined) return false
    const counters = this.#deps.probe.apis[apiKey]
    if (counters !== undefined && !this.#isVerifier) counters.fromApplications++
    if (apiKey !== API_VERSIONS && this.requestConnection.firstUsedMs > this.activeMs) {
      this.requestConnection.firstUsedMs = this.activeMs
    }
    if (!api.serves(apiVersion)) {
      if (apiKey !== API_VERSIONS) return false
      const ticket = this.#slowTicket(header, end - start)
      slow.refuseApiVersions(ticket)
      ticket.done()
      return true
    }
    if (apiKey === PRODUCE || apiKey === FETCH) {
      if (api.isFlexible(apiVersion)) header.skipTags(buffer, end)
      this.#handleHot(header, buffer, start, end)
      return true
    }
    if (api.handle === undefined) return false
    this.#handleSlow(api, header, buffer, start, end)
    return true
  }

  #handleHot(header: FrameHeader, buffer: Buffer, start: number, end: number): void {
    const { reader, hot, admission } = this.#deps
    this.#readBody(buffer, end)
    hot.apiVersion = header.apiVersion
    hot.correlationId = header.correlationId
    hot.requestBytes = SIZE_BYTES + end - start
    if (header.apiKey === FETCH) {
      if (!this.#isGone) this.#deps.fetch.accept(this, hot, reader)
      return
    }
    const throttleMs = hot.account === undefined ? 0 : hot.account.produce(hot.requestBytes)
    hot.throttleMs = throttleMs
    const workBytes = this.#deps.produce.accept(this, hot, reader)
    admission.onWork(this, this.#costOf(end - start), end - start + workBytes)
    this.#workBytes = workBytes
    if (hot.summaries) for (const one of hot.summaries.values()) this.#workBytes += one.recordBytes
    if (throttleMs > 0) this.throttle(throttleMs)
  }

  /** Mutes the connection for the throttle time (KIP-219). */
  throttle(waitMs: number): void {
    const untilMs = this.#deps.clock.monotonicMs() + waitMs
    if (this.isClosed || this.#isDraining || untilMs <= this.#throttledUntilMs) return
    this.#throttle?.cancel()
    this.#throttledUntilMs = untilMs
    const cause = this.#account?.exceeded ?? 'THROTTLING_QUOTA_EXCEEDED'
    this.#noteRejection({ cause, throttleMs: waitMs, gapMs: THROTTLE_GAP_MS })
    this.#throttle = this.#deps.clock.after(waitMs, () => {
      this.#throttle = undefined
      // The throttle time is no part of the latency of the requests that have waited for it.
      this.activeMs = this.#deps.clock.monotonicMs()
      this.#proceed()
    })
    this.#releaseClaim()
    this.#setPaused(true)
  }

  #slowTicket(header: FrameHeader, frameBytes: number): Ticket {
    const ticket = new Ticket()
    ticket.open(this, header.apiKey, header.apiVersion, header.correlationId)
    ticket.receivedMs = this.activeMs
    ticket.requestBytes = SIZE_BYTES + frameBytes
    ticket.throttleMs = this.#deps.hot.account?.request() ?? 0
    this.#responses.push(ticket)
    return ticket
  }

  #handleSlow(api: Api, header: FrameHeader, buffer: Buffer, start: number, end: number): void {
    const { slow, memory } = this.#deps
    const ticket = this.#slowTicket(header, end - start)
    // Copy the frame, because the handler may keep references into it.
    const frame = Buffer.from(buffer.subarray(start, end))
    const run = slow.prepare(api, ticket, frame, this)
    let running: Promise<void> | undefined
    try {
      running = run()
    } catch (error) {
      this.#onFailed(ticket, error)
      return
    }
    if (running === undefined) {
      ticket.done()
      return
    }
    this.#isBusy = true
    memory.take(frame.length)
    const ended = () => {
      memory.release(frame.length)
      this.#isBusy = false
    }
    running.then(
      () => {
        ended()
        ticket.done()
      },
      (error: unknown) => {
        ended()
        this.#onFailed(ticket, error)
      },
    )
  }

  /** An exception from a handler is a bug, so the connection is closed without a response. */
  #onFailed(ticket: Ticket, error: unknown): void {
    if (error instanceof AssertionFailed) throw error
    if (error instanceof AuthenticationUnavailable) {
      logUnavailable(this.#deps.logger, this.#connection.remote, error.message)
      if (!this.isClosed) this.close('limit')
      ticket.done()
      return
    }
    this.#deps.logger.error('Unexpected error while handling a request', {
      event: 'request.failed',
      remote: this.#connection.remote,
      apiKey: ticket.apiKey,
      apiVersion: ticket.apiVersion,
      error: stackOf(error),
    })
    if (!this.isClosed) this.close('failed')
    ticket.done()
  }

  onSoftware(name: string, version: string): void {
    if (this.#softwareRow !== undefined || this.isClosed) return
    this.software = { name, version }
    this.#softwareRow = this.#deps.probe.onSoftware(name, version)
  }

  // Responses

  accept(ticket: Ticket): void {
    this.#responses.push(ticket)
  }

  onPlanned(ticket: Ticket): void {
    this.#responses.onPlanned(ticket)
  }

  get isCongested(): boolean {
    return this.#unsentBytes >= CONGESTED_BYTES
  }

  /** Sends the part immediately, so that the next read, for any client, can reuse its buffer. */
  onPart(): void {
    if (this.isClosed) return
    this.#send()
    this.#settle()
  }

  onTorn(): void {
    this.#reject('failed', 'failed to read records for a partly sent response', {})
  }

  onDone(ticket: Ticket): void {
    if (ticket.error !== 0)
      this.#deps.misdirected.look(ticket.error, ticket.apiKey, this.#connection.remote)
    if (ticket.failures !== undefined) this.#noteFailures(ticket)
    this.#responses.onDone(ticket)
    if (ticket.throttleMs > 0) this.throttle(ticket.throttleMs)
    if (!this.queued) this.#deps.turn.connections(this)
  }

  #noteFailures({ failures = [], apiKey, resource: owner }: Ticket): void {
    const api = this.#deps.slow.find(apiKey)?.name ?? ''
    let isCounted = false
    for (const { error, topic } of failures) {
      const isLookup = api === 'Metadata' && isMissingTopic(error)
      if (!isLookup && !isRejection(error, api)) continue
      const cause = isLookup ? MISSING_TOPIC : errorName(error)
      const denial = cause.endsWith('_AUTHORIZATION_FAILED')
        ? this.permissions.lastDenial
        : undefined
      const named = topic ? ({ on: 'topic', name: topic } as const) : undefined
      const resource = cause.includes('TOPIC') ? (named ?? denial) : (denial ?? owner ?? named)
      const gapMs = isLookup ? MISSING_TOPIC_GAP_MS : undefined
      const rejection = { cause, api, resource, operation: denial?.to, gapMs }
      if (this.#noteRejection(rejection) && !isLookup) isCounted = true
    }
    if (isCounted) this.#deps.probe.apis[apiKey]!.rejected++
  }

  #noteRejection(rejection: Omit<Rejection, 'host'>): boolean {
    const { probe, clock } = this.#deps
    const principal = this.principal === ANONYMOUS ? undefined : this.principal
    const client = { principal, clientId: this.#clientId, host: this.clientHost }
    return probe.rejections.add({ ...rejection, ...client }, clock.monotonicMs())
  }

  closeAfterProduceError(): void {
    this.#reject('produce_error', 'a Produce request with acks=0 failed', {})
  }

  closeAfterLateRequest(): void {
    this.#drainReason = 'late_request'
    this.drain()
  }

  /** See `RequestConnection.noteOutdated`. */
  noteOutdated(isLast: boolean): void {
    const nowMs = this.#deps.clock.monotonicMs()
    this.#outdated ??= { sinceMs: nowMs, count: 0 }
    const isStuck =
      ++this.#outdated.count >= OUTDATED_COUNT && nowMs - this.#outdated.sinceMs >= OUTDATED_FOR_MS
    if (!isLast && !isStuck) return
    this.#drainReason = 'no_controller'
    this.drain()
  }

  /** Sends all ready responses in one write at the end of the event loop iteration. */
  flush(): void {
    if (this.isClosed) return
    if (this.#responses.hasReady) this.#send()
    this.#settle()
    this.#proceed()
    if (this.#isDraining) this.#endWhenDrained()
  }

  #send(): void {
    const out = this.#out
    const nowMs = this.#deps.clock.monotonicMs()
    const bytes = this.#responses.collect(out, nowMs)
    if (bytes === 0) return
    if (this.#unsentBytes === 0) this.activeMs = nowMs
    this.#deps.probe.bytesOut += bytes
    this.#connection.write(out)
    out.length = 0
  }

  /** Releases the buffers that the socket has flushed. */
  #settle(): void {
    const before = this.#unsentBytes
    this.#unsentBytes = this.#connection.queuedBytes()
    this.#responses.settle(this.#unsentBytes)
    if (this.#unsentBytes < before) this.activeMs = this.#deps.clock.monotonicMs()
    if (!this.isCongested) this.#responses.onWritable()
  }

  #proceed(): void {
    if (this.isClosed) return
    this.#waiting?.handleReady(
      ({ lent, sizeBytes, receivedMs, summaries }) =>
        this.#canHandle() && this.#dispatch(lent, 0, sizeBytes, receivedMs, summaries),
    )
    if (this.#waitingCount > 0 && !this.#canHandle()) this.#waiting!.returnCredit()
    this.#frames.proceed()
    this.#updateReading()
  }

  #updateReading(): void {
    if (this.isClosed) return
    const { gatheredBytes, missingBytes, sizeBytes } = this.#frames
    const isBlocked = gatheredBytes > 0 ? !this.isAccepting() : this.#throttle !== undefined
    // A connection that waits for its own reasons must not keep others waiting.
    if (isBlocked) this.#releaseClaim()
    this.#setPaused(isBlocked || missingBytes === 0 || !this.#mayRead(sizeBytes))
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return
    this.#isPaused = isPaused
    if (isPaused) this.#connection.pause()
    else this.#connection.resume()
  }

  // Closing

  /** Called periodically to close the connection if it is stalled or idle. */
  sweep(nowMs: number): void {
    if (this.isClosed) return
    if (this.#responses.holdsChunks || this.#unsentBytes > 0) this.#settle()
    const restMs = nowMs - this.activeMs
    const { options, memory } = this.#deps
    const isAnswered = this.#responses.unanswered + this.#waitingCount === 0
    const isInsideRequest = this.#frames.gatheredBytes > 0 && isAnswered
    const isWaitedFor = memory.waiterCount > 0
    const isThrottled = this.#throttle !== undefined
    // A connection that waits for the node is neither stalled nor idle. A throttled one waits for
    // its own quota, so it can become idle, and must not hold memory that others are waiting for.
    const awaitsNode = this.#isPaused && !isThrottled
    const isExcused = awaitsNode || (isThrottled && !isWaitedFor)
    const isStuck = this.#unsentBytes > 0 || (isInsideRequest && !isExcused)
    const stallMs = isWaitedFor ? Math.min(STALL_MS_SHORT, options.stallMs) : options.stallMs
    if (isStuck && restMs > stallMs) {
      this.#reject(
        'stalled',
        'the client stopped reading responses or stalled in the middle of a request',
        {
          unsentBytes: this.#unsentBytes,
          gatheredBytes: this.#frames.gatheredBytes,
        },
      )
    } else if (restMs > options.idleMs && isAnswered && !awaitsNode) this.close('idle')
  }

  /** Graceful close: stops accepting requests, sends pending responses, then ends the stream. */
  drain(): void {
    if (this.isClosed || this.#isDraining) return
    this.#isDraining = true
    // Stop throttling, because the end of the stream must be read.
    this.#throttle?.cancel()
    this.#throttle = undefined
    this.#responses.hurry()
    this.requestConnection.notify(false)
    if (!this.queued) this.#deps.turn.connections(this)
  }

  #endWhenDrained(): void {
    if (this.#responses.unanswered > 0 || this.isClosed) return
    this.#closeReason = this.#drainReason
    this.#dropRequests()
    // A paused socket would never see the client close its side.
    this.#setPaused(false)
    this.#connection.end()
  }

  #reject(reason: CloseReason, message: string, fields: Record<string, unknown>): void {
    if (this.isClosed) return
    // Port scanners and health checks send no valid request at all.
    if (this.#clientId !== undefined && (reason === 'malformed' || reason === 'unsupported')) {
      this.#noteRejection({
        cause: reason === 'malformed' ? 'INVALID_REQUEST' : 'UNSUPPORTED_VERSION',
      })
    }
    this.#deps.logger.warn(`Connection closed: ${message}`, {
      event: 'connection.closed',
      closeReason: reason,
      remote: this.#connection.remote,
      listener: this.listener,
      ...fields,
    })
    this.close(reason)
  }

  /** Closes immediately, even while draining. Unsent responses are dropped. */
  close(reason: CloseReason): void {
    if (this.isClosed && !this.#isDraining) return
    this.#closeReason ??= reason
    this.#frames.close()
    this.#connection.destroy()
  }
}

export function shortClientId({ clientIdStart, clientIdEnd }: FrameHeader, frame: Buffer): string {
  return frame.toString(
    'utf8',
    clientIdStart,
    Math.min(clientIdEnd, clientIdStart + CLIENT_ID_BYTES_MAX),
  )
}

const HTTP_VERBS = [
  'GET ',
  'POST',
  'PUT ',
  'HEAD',
  'DELE',
  'OPTI',
  'PATC',
  'CONN',
  'TRAC',
  'HTTP',
  'PRI ',
]

/** Recognizes TLS and HTTP sent to a Kafka listener. Returns undefined for anything else. */
export function guessProtocol(buffer: Buffer, at: number): string | undefined {
  if (buffer[at] === 0x16 && buffer[at + 1] === 0x03)
    return 'a TLS handshake on a plaintext listener'
  if (HTTP_VERBS.includes(buffer.toString('latin1', at, at + 4))) return 'an HTTP request'
  return undefined
}
