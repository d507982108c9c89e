/**
 * Queues the responses of one connection in request order.
 *
 * Invariants: a response is sent only after all earlier ones, and its buffer is not reused until
 * the socket has flushed its bytes.
 */

import type { ServerProbe } from './probe.ts'
import type { Chunk } from './response-writer.ts'
import { FETCH, type Ticket } from './ticket.ts'

export class ResponseQueue {
  /** Number of accepted requests whose response has not been written to the socket. */
  unanswered = 0
  /** The size of those requests. */
  requestBytes = 0
  /** The bytes of the responses that are being built or wait, and the heap of their requests. */
  owedBytes = 0
  writtenBytes = 0
  readonly #probe: ServerProbe
  #first: Ticket | undefined
  #last: Ticket | undefined
  /** Chunks written to the socket, and the `writtenBytes` value at which each is fully flushed. */
  readonly #held: Chunk[] = []
  readonly #heldUntil: number[] = []

  constructor(probe: ServerProbe) {
    this.#probe = probe
  }

  get hasReady(): boolean {
    const first = this.#first
    return first !== undefined && (first.isDone || first.parts.length > 0)
  }

  /** True while a request other than Produce or Fetch is in progress, which is then the last. */
  get isBlocked(): boolean {
    const last = this.#last
    return last !== undefined && last.apiKey > FETCH && !last.isDone
  }

  get holdsChunks(): boolean {
    return this.#held.length > 0
  }

  push(ticket: Ticket): void {
    if (this.#last === undefined) this.#first = ticket
    else this.#last.nextInLine = ticket
    this.#last = ticket
    this.unanswered++
    this.owedBytes += ticket.heapBytes
    this.requestBytes += ticket.requestBytes
    this.#probe.onReceived(ticket)
  }

  onPlanned(ticket: Ticket): void {
    this.owedBytes += ticket.plannedBytes
  }

  /** Called when the ticket's response is complete. */
  onDone(ticket: Ticket): void {
    this.owedBytes -= ticket.plannedBytes
    if (ticket.chunk !== undefined) this.owedBytes += ticket.end - ticket.start
    for (const { start, end } of ticket.parts) this.owedBytes += end - start
  }

  /** Appends the sendable buffers to `out`, merging adjacent ones. Returns the byte count. */
  collect(out: Uint8Array[], nowMs: number): number {
    let bytes = 0
    let chunk: Chunk | undefined
    let start = 0
    let end = 0
    for (;;) {
      const ticket = this.#first
      if (ticket === undefined) break
      if (ticket.parts.length > 0) {
        if (chunk !== undefined) out.push(chunk.buffer.subarray(start, end))
        chunk = undefined
        bytes += this.#collectParts(ticket, out, this.writtenBytes + bytes)
      }
      if (!ticket.isDone) break
      if (ticket.chunk !== undefined && ticket.end > ticket.start) {
        bytes += ticket.end - ticket.start
        this.owedBytes -= ticket.end - ticket.start
        if (ticket.chunk !== chunk || ticket.start !== end) {
          if (chunk !== undefined) out.push(chunk.buffer.subarray(start, end))
          chunk = ticket.chunk
          start = ticket.start
        }
        end = ticket.end
        this.#hold(ticket.chunk, this.writtenBytes + bytes)
      }
      this.#leave(ticket, nowMs)
    }
    if (chunk !== undefined) out.push(chunk.buffer.subarray(start, end))
    this.writtenBytes += bytes
    return bytes
  }

  /** Appends the ready parts of a streamed response to `out`. Returns the byte count. */
  #collectParts(ticket: Ticket, out: Uint8Array[], writtenBytes: number): number {
    let bytes = 0
    for (const { chunk, start, end } of ticket.parts.splice(0)) {
      out.push(chunk.buffer.subarray(start, end))
      bytes += end - start
      this.#hold(chunk, writtenBytes + bytes)
      chunk.release()
    }
    if (ticket.isDone) this.owedBytes -= bytes
    return bytes
  }

  #hold(chunk: Chunk, until: number): void {
    const last = this.#held.length - 1
    if (this.#held[last] === chunk) {
      this.#heldUntil[last] = until
      return
    }
    chunk.uses++
    this.#held.push(chunk)
    this.#heldUntil.push(until)
  }

  #leave(ticket: Ticket, nowMs: number): void {
    this.#first = ticket.nextInLine
    if (this.#first === undefined) this.#last = undefined
    this.unanswered--
    this.requestBytes -= ticket.requestBytes
    this.owedBytes -= ticket.heapBytes
    this.#probe.onAnswered(ticket, nowMs)
    ticket.recycle()
  }

  /** Releases flushed chunks. `queuedBytes` is what the socket still has buffered. */
  settle(queuedBytes: number): void {
    const left = this.writtenBytes - queuedBytes
    let gone = 0
    while (gone < this.#held.length && this.#heldUntil[gone]! <= left) this.#held[gone++]!.release()
    if (gone === 0) return
    this.#held.splice(0, gone)
    this.#heldUntil.splice(0, gone)
  }

  /** Called when the socket is no longer congested. */
  onWritable(): void {
    this.#first?.onWritable()
  }

  /** Asks all delayed requests to respond immediately. */
  hurry(): void {
    let ticket = this.#first
    while (ticket !== undefined) {
      const next = ticket.nextInLine
      if (!ticket.isDone) ticket.hurry()
      ticket = next
    }
  }

  /** Discards all responses after the connection has closed. */
  abandon(): void {
    this.settle(0)
    let ticket = this.#first
    this.#first = undefined
    this.#last = undefined
    while (ticket !== undefined) {
      const next: Ticket | undefined = ticket.nextInLine
      this.#probe.onUnanswered(ticket)
      ticket.abandon()
      ticket = next
    }
    this.unanswered = 0
    this.requestBytes = 0
    this.owedBytes = 0
  }
}
