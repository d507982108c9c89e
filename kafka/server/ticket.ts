/**
 * A ticket is a request's place in its connection's response queue. Requests may complete in any
 * order, but responses are sent in request order.
 */

import { assert } from '../../base/assert.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import { Deadline } from './deadlines.ts'
import type { CloseReason, ManagedConnection } from './managed-connection.ts'
import type { ClientAccount } from './quotas.ts'
import type { Rejection } from './rejections.ts'
import { isOrdinary } from './response-errors.ts'
import type { Chunk } from './response-writer.ts'

export const PRODUCE = 0
export const FETCH = 1
export const API_VERSIONS = 18

const FAILURES_MAX = 100

/** The callbacks from a ticket to its connection. */
export interface TicketOwner extends Pick<ManagedConnection, 'throttle' | 'close'> {
  readonly client: {
    readonly listener: string
    readonly permissions: ClientPermissions
    readonly account: ClientAccount | undefined
  }
  /** True while the socket is congested. `ticket.onWritable` is called when it drains. */
  readonly isCongested: boolean
  /** The producer ID of the last batch on the connection, or -1. */
  producerId: number
  /** Reserves the ticket's place in the order of the responses. */
  accept(ticket: Ticket): void
  /** Called when a response of `ticket.plannedBytes` is being read and already uses memory. */
  onPlanned(ticket: Ticket): void
  /** Called when the response is complete. It is sent in order, at the end of the iteration. */
  onDone(ticket: Ticket): void
  /** Sends what is ready immediately, so that the next read can reuse its buffers. */
  send(): void
  /** Logs a fault, and closes the connection. */
  reject(reason: CloseReason, message: string, fields?: Record<string, unknown>): void
}

/** A byte range within a chunk. Each range holds one reference to its chunk. */
export interface ResponseChunk {
  readonly chunk: Chunk
  readonly start: number
  readonly end: number
}

/** Pooled. Extends Deadline so that a delayed request needs no second object. */
export class Ticket extends Deadline {
  /** Undefined once the ticket has been abandoned. */
  owner: TicketOwner | undefined = undefined
  apiKey = -1
  apiVersion = 0
  correlationId = 0
  receivedMs = 0
  /** When local processing finished, if the request is sampled for timing. Otherwise 0. */
  localMs = 0
  /** For a fetch that has waited for records, the longest wait that its client allows. */
  allowedWaitMs = 0
  requestBytes = 0
  /** Estimated heap use until the response is sent. Set only where it can be large. */
  heapBytes = 0
  /** The expected size of a response that is being built asynchronously. */
  plannedBytes = 0
  /** The throttle time for the response. */
  throttleMs = 0
  /** The first rejection in the response, or else its first error. */
  error = 0
  /** The errors in the response that may be rejections. */
  failures: { readonly error: number; readonly topic: string | undefined }[] | undefined = undefined
  /** The transactional ID or the group on whose behalf a failed request was sent. */
  resource: Rejection['resource'] = undefined
  /** The complete response including its size prefix, or undefined if there is none to send. */
  chunk: Chunk | undefined = undefined
  start = 0
  end = 0
  /** For a streamed response, which does not use `chunk`: its size and the parts ready to send. */
  partedBytes = 0
  readonly parts: ResponseChunk[] = []
  isDone = false
  /** True if the connection closed while the request was in progress. */
  isAbandoned = false
  nextInLine: Ticket | undefined = undefined

  open(owner: TicketOwner, apiKey: number, apiVersion: number, correlationId: number): void {
    assert(this.owner === undefined, 'a ticket is used by one request at a time')
    this.owner = owner
    this.apiKey = apiKey
    this.apiVersion = apiVersion
    this.correlationId = correlationId
    this.error = 0
    this.failures = undefined
    this.resource = undefined
    this.heapBytes = 0
    this.plannedBytes = 0
    this.throttleMs = 0
    this.localMs = 0
    this.allowedWaitMs = 0
    this.chunk = undefined
    this.partedBytes = 0
    this.isDone = false
    this.isAbandoned = false
  }

  noteError(error: number, topic?: string): void {
    if (this.error === 0 || (isOrdinary(this.error) && !isOrdinary(error))) this.error = error
    this.noteFailure(error, topic)
  }

  /** Unlike `noteError`, this does not count the request as failed. */
  noteFailure(error: number, topic?: string): void {
    if (isOrdinary(error)) return
    this.failures ??= []
    if (this.failures.length === FAILURES_MAX) return
    if (!this.failures.some((one) => one.error === error && one.topic === (topic ?? one.topic)))
      this.failures.push({ error, topic })
  }

  done(): void {
    assert(!this.isDone, 'a ticket is completed only once')
    this.isDone = true
    if (this.isAbandoned) this.recycle()
    else this.owner!.onDone(this)
  }

  /** Called when the connection has closed and the response is no longer needed. */
  abandon(): void {
    this.isAbandoned = true
    this.owner = undefined
    this.nextInLine = undefined
    if (this.isDone) this.recycle()
    else this.onAbandon()
  }

  /** Overrides should stop waiting if they can. They must call `done` once all work has ended. */
  onAbandon(): void {}

  /** Asks a delayed request to respond now, for example during shutdown. */
  hurry(): void {}

  /** Called when this ticket is first in the queue and the socket is not congested. */
  onWritable(): void {}

  dropChunk(): void {
    this.chunk?.release()
    this.chunk = undefined
  }

  /** Releases the ticket once its response has been sent or discarded. */
  recycle(): void {
    while (this.parts.length > 0) this.parts.pop()!.chunk.release()
    this.dropChunk()
    this.owner = undefined
    this.nextInLine = undefined
    this.onRecycled()
  }

  /** Subclasses return the ticket to their free list here. */
  onRecycled(): void {}
}
