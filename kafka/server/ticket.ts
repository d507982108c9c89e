/**
 * A place in the order of a connection's answers. Requests may complete in any order; answers leave
 * in the order in which the requests came.
 */
import { assert } from '../../base/assert.ts'
import type { Chunk } from './answer-writer.ts'
import { Deadline } from './deadlines.ts'

/** The connection, as its tickets see it. */
export interface TicketOwner {
  readonly listener: string
  /** An answer of `ticket.plannedBytes` is being read, and takes that much memory already. */
  onPlanned(ticket: Ticket): void
  /** The answer is there: it leaves at the end of the turn, if those before it do. */
  onDone(ticket: Ticket): void
}

/** Bytes of a chunk, and one use of it. */
export interface AnswerPart {
  readonly chunk: Chunk
  readonly start: number
  readonly end: number
}

/**
 * Reused through a free list. Extends Deadline so that a waiting request needs no second object.
 */
export class Ticket extends Deadline {
  owner: TicketOwner | undefined = undefined
  apiKey = -1
  apiVersion = 0
  correlationId = 0
  receivedMs = 0
  /** When this node's own part was done, for the few requests whose phases are timed; else 0. */
  localMs = 0
  requestBytes = 0
  /** What the request takes on the heap until its answer has left, when that is much. */
  heapBytes = 0
  /** The size of an answer that takes time to be made, until it is done. */
  plannedBytes = 0
  /** How long the client is told to wait. */
  throttleMs = 0
  /** First error in the answer, for the counters. */
  error = 0
  /** The answer, complete with its size, when it is done; undefined: there is none to send. */
  chunk: Chunk | undefined = undefined
  start = 0
  end = 0
  /** Of an answer that leaves in parts, instead of `chunk`: its size, and those that may leave. */
  partedBytes = 0
  readonly parts: AnswerPart[] = []
  isDone = false
  /** The connection went while work for it was still under way. */
  isAbandoned = false
  nextInLine: Ticket | undefined = undefined

  open(owner: TicketOwner, apiKey: number, apiVersion: number, correlationId: number): void {
    assert(this.owner === undefined, 'a ticket is used by one request at a time')
    this.owner = owner
    this.apiKey = apiKey
    this.apiVersion = apiVersion
    this.correlationId = correlationId
    this.error = 0
    this.heapBytes = 0
    this.plannedBytes = 0
    this.throttleMs = 0
    this.localMs = 0
    this.chunk = undefined
    this.partedBytes = 0
    this.isDone = false
    this.isAbandoned = false
  }

  done(): void {
    assert(!this.isDone, 'an answer is given once')
    this.isDone = true
    if (this.isAbandoned) this.recycle()
    else this.owner!.onDone(this)
  }

  /** The connection went. Whatever the ticket waits for, it is not for an answer any more. */
  abandon(): void {
    this.isAbandoned = true
    if (this.isDone) this.recycle()
    else this.onAbandon()
  }

  /**
   * Ends waiting early where that is possible; must call `done` when (or once) all work has ended.
   */
  onAbandon(): void {}

  /** The node stops: an answer that only waits for more should leave now. */
  hurry(): void {}

  /** It is the next to be answered, and the client has taken what it was sent. */
  onRoom(): void {}

  dropChunk(): void {
    this.chunk?.release()
    this.chunk = undefined
  }

  /** The answer has left, or never will. */
  recycle(): void {
    while (this.parts.length > 0) this.parts.pop()!.chunk.release()
    this.dropChunk()
    this.owner = undefined
    this.nextInLine = undefined
    this.onRecycled()
  }

  /** Back to the free list. */
  onRecycled(): void {}
}
