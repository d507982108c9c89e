/**
 * A connection during SASL authentication. It serves only ApiVersions and the SASL requests,
 * buffers little data, and is closed after a deadline. Once the client has authenticated, a
 * `KafkaConnection` takes over. Listeners without SASL do not use this module.
 *
 * Invariant: no other request is processed before authentication, whatever the client sends.
 */

import { AssertionFailed } from '../../../base/assert.ts'
import type { Timer } from '../../../base/clock.ts'
import { stackOf } from '../../../base/errors.ts'
import type { Connection, ConnectionHandler } from '../../../base/network.ts'
import { ANONYMOUS, RESERVED_NAME } from '../../../base/security/acls.ts'
import {
  type Exchange,
  isMechanism,
  type Mechanism,
  type Step,
} from '../../../base/security/mechanisms.ts'
import {
  NONE,
  SASL_AUTHENTICATION_FAILED,
  UNSUPPORTED_SASL_MECHANISM,
} from '../../../base/wire/errors.ts'
import { FrameHeader, SIZE_BYTES } from '../../../base/wire/frame.ts'
import { WireError } from '../../../base/wire/reader.ts'
import type { Infer, Struct } from '../../../base/wire/schema.ts'
import { saslHandshake } from '../../api/17-sasl-handshake.ts'
import { saslAuthenticate } from '../../api/36-sasl-authenticate.ts'
import type { Api } from '../../api/define.ts'
import { encode } from '../api-dispatch.ts'
import { type Arrival, ConnectedClient } from '../connected-client.ts'
import { KafkaConnection } from '../connection.ts'
import type { ServerDeps } from '../deps.ts'
import { guessProtocol } from '../frames.ts'
import type { CloseReason, ManagedConnection } from '../managed-connection.ts'
import { API_VERSIONS, Ticket } from '../ticket.ts'
import { logUnavailable, type SaslListener, SaslSession } from './sasl-session.ts'

/** Limit on unprocessed bytes from an unauthenticated client. */
const HELD_BYTES_MAX = 64 * 1024
const HELD_BYTES_FIRST = 1024
/** Authentication normally takes four requests. */
const REQUESTS_MAX = 16
const AUTHENTICATION_TIMEOUT_MS = 30_000
/** Delays the close: kafka-python drops an error response that arrives together with it. */
const LINGER_MS = 1000

export class SaslConnection implements ConnectionHandler, ManagedConnection {
  readonly #deps: ServerDeps
  readonly #arrival: Arrival
  readonly #socket: Connection
  readonly #logins: SaslListener
  readonly #anonymous: ConnectedClient
  readonly #deadline: Timer
  #throttle: Timer | undefined
  #linger: Timer | undefined
  /** Takes over after authentication. */
  #served: KafkaConnection | undefined
  #held = Buffer.alloc(0)
  #heldBytes = 0
  #requests = 0
  /** True while a SASL message is being verified or a delayed failure is pending. */
  #isBusy = false
  #closeReason: CloseReason | undefined
  #mechanism: Mechanism | undefined
  #exchange: Exchange | undefined
  #lifetimeMs = 0
  /** True after SaslHandshake v0, when SASL messages have no request header. */
  #isBare = false

  constructor(deps: ServerDeps, arrival: Arrival, logins: SaslListener) {
    this.#deps = deps
    this.#arrival = arrival
    this.#socket = arrival.connection
    this.#logins = logins
    this.#anonymous = new ConnectedClient(deps, arrival)
    this.#deadline = deps.clock.after(AUTHENTICATION_TIMEOUT_MS, () => {
      this.#reject('denied', 'authentication timed out')
    })
  }

  // Socket events

  get readBytesMax(): number {
    return this.#served?.readBytesMax ?? HELD_BYTES_MAX
  }

  onBytes(slab: Buffer, start: number, end: number): void {
    if (this.#served !== undefined) {
      this.#served.onBytes(slab, start, end)
      return
    }
    if (this.#closeReason !== undefined) return
    this.#deps.probe.bytesIn += end - start
    if (this.#heldBytes + end - start > HELD_BYTES_MAX) {
      this.#reject('malformed', guessProtocol(slab, start) ?? 'too much data before authentication')
      return
    }
    this.#hold(slab, start, end)
    this.#proceed()
  }

  onDrain(): void {
    this.#served?.onDrain()
  }

  onClose(error: Error | undefined): void {
    this.#deadline.cancel()
    this.#throttle?.cancel()
    this.#linger?.cancel()
    if (this.#served !== undefined) {
      this.#served.onClose(error)
      return
    }
    this.#closeReason ??= error === undefined ? 'client' : 'broken'
    this.#deps.probe.onRejected(this.#arrival.listener, this.#closeReason)
    this.#arrival.onGone()
  }

  // Frames

  #hold(slab: Buffer, start: number, end: number): void {
    const neededBytes = this.#heldBytes + end - start
    if (neededBytes > this.#held.length) {
      const wantedBytes = Math.max(neededBytes, 2 * this.#held.length, HELD_BYTES_FIRST)
      const grown = Buffer.alloc(Math.min(wantedBytes, HELD_BYTES_MAX))
      this.#held.copy(grown, 0, 0, this.#heldBytes)
      this.#held = grown
    }
    slab.copy(this.#held, this.#heldBytes, start, end)
    this.#heldBytes = neededBytes
  }

  #proceed(): void {
    while (!this.#isBusy && this.#closeReason === undefined && this.#served === undefined) {
      if (this.#heldBytes < SIZE_BYTES) return
      const sizeBytes = this.#held.readInt32BE(0)
      if (sizeBytes < 0 || sizeBytes > HELD_BYTES_MAX - SIZE_BYTES) {
        const message = 'invalid request size before authentication'
        this.#reject('malformed', guessProtocol(this.#held, 0) ?? message)
        return
      }
      const frameEnd = SIZE_BYTES + sizeBytes
      if (this.#heldBytes < frameEnd) return
      const frame = Buffer.from(this.#held.subarray(SIZE_BYTES, frameEnd))
      this.#held.copyWithin(0, frameEnd, this.#heldBytes)
      this.#heldBytes -= frameEnd
      this.#onFrame(frame)
    }
  }

  #onFrame(frame: Buffer): void {
    this.#requests++
    if (this.#requests > REQUESTS_MAX) {
      this.#reject('denied', 'too many requests before authentication')
      return
    }
    try {
      if (this.#isBare) this.#step(frame, (step) => this.#respondBare(step))
      else this.#onRequest(frame)
    } catch (error) {
      this.#onError(error)
    }
  }

  /** An exception closes this connection, so that no input from a client can stop the node. */
  #onError(error: unknown): void {
    if (error instanceof AssertionFailed) throw error
    if (error instanceof WireError) {
      this.#reject('malformed', `malformed request before authentication (${error.message})`)
      return
    }
    this.#deps.logger.error('Unexpected error during authentication', {
      event: 'sasl.authentication_error',
      remote: this.#socket.remote,
      error: stackOf(error),
    })
    this.close('failed')
  }

  #onRequest(frame: Buffer): void {
    const { clock, slow } = this.#deps
    const header = new FrameHeader()
    header.parse(frame, 0, frame.length)
    const { apiKey, apiVersion } = header
    this.#anonymous.onRequest(header, frame, clock.monotonicMs())
    const ticket = new Ticket()
    ticket.apiKey = apiKey
    ticket.apiVersion = apiVersion
    ticket.correlationId = header.correlationId
    ticket.receivedMs = clock.monotonicMs()
    ticket.requestBytes = SIZE_BYTES + frame.length
    const api = slow.find(apiKey)
    if (api?.key === API_VERSIONS && this.#exchange === undefined) {
      void slow.prepare(api, ticket, frame, this.#anonymous)()
      this.#send(ticket)
    } else if (api === saslHandshake && api.serves(apiVersion) && this.#exchange === undefined) {
      this.#begin(ticket, messageOf(saslHandshake, header, frame).mechanism)
    } else if (api === saslAuthenticate && api.serves(apiVersion) && this.#exchange !== undefined) {
      const { authBytes } = messageOf(saslAuthenticate, header, frame)
      this.#step(authBytes, (step) => this.#respond(ticket, step))
    } else {
      const message =
        'the client did not authenticate; configure its SASL mechanism and credentials'
      this.#noteRejection('ILLEGAL_SASL_STATE')
      this.#reject('denied', message, { apiKey, apiVersion })
    }
  }

  // Authentication

  #begin(ticket: Ticket, name: string): void {
    const { mechanisms } = this.#logins.deps
    if (!isMechanism(name) || !mechanisms.includes(name)) {
      encode(saslHandshake, ticket, { errorCode: UNSUPPORTED_SASL_MECHANISM, mechanisms })
      this.#send(ticket)
      this.#noteRejection('UNSUPPORTED_SASL_MECHANISM')
      this.#logFailure('the requested mechanism is not in sasl.enabled.mechanisms')
      this.#end()
      return
    }
    this.#mechanism = name
    this.#exchange = this.#logins.exchangeOf(name)
    this.#isBare = ticket.apiVersion === 0
    encode(saslHandshake, ticket, { errorCode: NONE, mechanisms })
    this.#send(ticket)
  }

  #step(message: Buffer, answer: (step: Step) => void): void {
    const step = this.#exchange!.step(message)
    if (!(step instanceof Promise)) {
      this.#onStep(step, answer)
      return
    }
    this.#isBusy = true
    this.#socket.pause()
    const done = (made: Step) => {
      if (this.#closeReason !== undefined) return
      this.#isBusy = false
      this.#socket.resume()
      this.#onStep(made, answer)
      this.#proceed()
    }
    step.then(done).catch((error: unknown) => this.#onError(error))
  }

  #onStep(made: Step, answer: (step: Step) => void): void {
    const isReserved = made.kind === 'done' && `User:${made.user}` === ANONYMOUS
    const step: Step = isReserved ? { kind: 'refused', reason: RESERVED_NAME } : made
    if (step.kind === 'refused') {
      const retriable = this.#logins.retriableReason(this.#mechanism!, step)
      this.#noteRejection('SASL_AUTHENTICATION_FAILED')
      if (retriable === undefined) this.#logFailure(step.reason)
      else logUnavailable(this.#deps.logger, this.#socket.remote, retriable)
      this.#isBusy = true
      // Delay each failure to slow down password guessing.
      this.#deps.clock.after(this.#deps.options.failedLoginDelayMs, () => {
        if (this.#closeReason !== undefined) return
        if (retriable !== undefined) {
          this.close('limit')
          return
        }
        answer(step)
        this.#end()
      })
      return
    }
    if (step.kind === 'next') {
      answer(step)
      return
    }
    const session = new SaslSession(this.#logins, this.#mechanism!, step)
    this.#lifetimeMs = session.lifetimeMs
    answer(step)
    this.#handOver(session)
  }

  #respond(ticket: Ticket, step: Step): void {
    const isRefused = step.kind === 'refused'
    encode(saslAuthenticate, ticket, {
      errorCode: isRefused ? SASL_AUTHENTICATION_FAILED : NONE,
      errorMessage: isRefused
        ? `Authentication failed: invalid credentials with SASL mechanism ${this.#mechanism}`
        : null,
      authBytes: isRefused ? Buffer.alloc(0) : step.answer,
      sessionLifetimeMs: this.#lifetimeMs,
    })
    this.#send(ticket)
  }

  /**
   * Sends a SASL response without a Kafka header. That format has no error field, so a failure
   * closes the connection.
   */
  #respondBare(step: Step): void {
    if (step.kind === 'refused') return
    const size = Buffer.alloc(SIZE_BYTES)
    size.writeInt32BE(step.answer.length)
    this.#socket.write([size, step.answer])
  }

  #handOver(session: SaslSession): void {
    this.#deadline.cancel()
    const principal = `User:${session.user}`
    const served = new KafkaConnection(this.#deps, { ...this.#arrival, principal, session })
    this.#served = served
    this.#exchange = undefined
    served.client.onSoftware(this.#anonymous.software)
    const rest = this.#held.subarray(0, this.#heldBytes)
    this.#held = Buffer.alloc(0)
    if (rest.length > 0) served.onBytes(rest, 0, rest.length)
  }

  #send(ticket: Ticket): void {
    const { probe, clock } = this.#deps
    const { buffer } = ticket.chunk!
    probe.onReceived(ticket)
    probe.bytesOut += ticket.end - ticket.start
    probe.onAnswered(ticket, clock.monotonicMs())
    this.#socket.write([buffer.subarray(ticket.start, ticket.end)])
  }

  // Closing

  #noteRejection(cause: string): void {
    const counters = this.#deps.probe.apis[saslAuthenticate.key]
    const rejection = { cause, claimedUser: this.#exchange?.claimedUser }
    if (this.#anonymous.noteRejection(rejection) && counters) counters.rejected++
  }

  #logFailure(reason: string): void {
    this.#deps.logger.warn('SASL authentication failed', {
      event: 'sasl.authentication_failed',
      audit: 'login',
      remote: this.#socket.remote,
      listener: this.#arrival.listener,
      mechanism: this.#mechanism,
      reason,
    })
  }

  /** Closes gracefully after flushing. The deadline still applies if the client does not leave. */
  #end(): void {
    this.#closeReason = 'denied'
    this.#linger = this.#deps.clock.after(LINGER_MS, () => this.#socket.end())
  }

  #reject(reason: CloseReason, message: string, fields?: Record<string, unknown>): void {
    if (this.#closeReason === undefined) this.#anonymous.onRejected(reason, message, fields)
    this.close(reason)
  }

  throttle(waitMs: number): void {
    this.#isBusy = true
    this.#socket.pause()
    this.#throttle = this.#deps.clock.after(waitMs, () => {
      if (this.#closeReason !== undefined) return
      this.#isBusy = false
      this.#socket.resume()
      this.#proceed()
    })
  }

  sweep(nowMs: number): void {
    this.#served?.sweep(nowMs)
  }

  drain(reason: CloseReason): void {
    if (this.#served === undefined) this.close(reason)
    else this.#served.drain(reason)
  }

  close(reason: CloseReason): void {
    if (this.#served !== undefined) {
      this.#served.close(reason)
      return
    }
    this.#closeReason ??= reason
    this.#socket.destroy()
  }
}

function messageOf<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  header: FrameHeader,
  frame: Buffer,
): Infer<Q> {
  if (api.isFlexible(header.apiVersion)) header.skipTags(frame, frame.length)
  return api.requestCodec(header.apiVersion).decodeRequest(frame, header.position, frame.length)
}
