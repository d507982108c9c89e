/**
 * The requests of one connection that wait for worker threads, and those that arrived after them.
 * Nothing of a request is decided until it leaves this queue, which it does in order.
 */
import {
  type BatchSummaries,
  type BatchTask,
  SUMMARIZE,
} from '../../base/wire/batch/batch-summary.ts'
import type { Workers } from '../../base/workers.ts'
import type { ConnectionBufferPool } from './memory.ts'

export interface WaitingRequest {
  readonly frame: Buffer
  readonly receivedMs: number
  /** Undefined while a worker has the request. */
  summaries: BatchSummaries | undefined
}

type Entry = WaitingRequest & { readonly lent: Buffer }

/** Backpressure: a connection is not read while this much of it waits. */
const WAITING_MAX = 5
const WAITING_BYTES_MAX = 512 * 1024
const NONE: BatchSummaries = new Map()

export class WaitingRequests {
  readonly #pool: ConnectionBufferPool
  readonly #workers: Workers
  readonly #onReady: () => void
  readonly #entries: Entry[] = []

  constructor(pool: ConnectionBufferPool, workers: Workers, onReady: () => void) {
    this.#pool = pool
    this.#workers = workers
    this.#onReady = onReady
  }

  get isEmpty(): boolean {
    return this.#entries.length === 0
  }

  get isFull(): boolean {
    if (this.isEmpty) return false
    const sizeBytes = this.#entries.reduce((sum, { frame }) => sum + frame.length, 0)
    const isLong = this.#entries.length >= WAITING_MAX || sizeBytes >= WAITING_BYTES_MAX
    return isLong || this.#pool.memory.isTight
  }

  /** Copies the frame, to whose start the positions of `tasks` refer. */
  add(source: Buffer, receivedMs: number, tasks: readonly BatchTask[] | undefined): void {
    const lent = this.#pool.lend(source.length)
    const frame = lent.subarray(0, source.copy(lent))
    const entry: Entry = { lent, frame, receivedMs, summaries: tasks ? undefined : NONE }
    this.#entries.push(entry)
    if (tasks === undefined) return
    this.#workers.run(SUMMARIZE, frame, tasks, (summaries = NONE) => {
      entry.summaries = summaries
      this.#pool.memory.take(resultBytesOf(summaries))
      if (this.#entries.includes(entry)) this.#onReady()
      else this.#release(entry)
    })
  }

  /** Passes the first request to `handle` if it is ready, and returns whether it was. */
  handleNext(handle: (request: WaitingRequest) => void): boolean {
    if (this.#entries[0]?.summaries === undefined) return false
    const entry = this.#entries.shift()!
    handle(entry)
    this.#release(entry)
    return true
  }

  get requests(): readonly WaitingRequest[] {
    return [...this.#entries]
  }

  /** Drops the requests. One that a worker has keeps its memory until the job ends. */
  clear(): void {
    for (const entry of this.#entries.splice(0)) if (entry.summaries) this.#release(entry)
  }

  #release({ lent, summaries }: Entry): void {
    this.#pool.memory.release(resultBytesOf(summaries!))
    this.#pool.giveBack(lent)
  }
}

function resultBytesOf(summaries: BatchSummaries): number {
  let sum = 0
  for (const { recompressed } of summaries.values()) sum += recompressed?.length ?? 0
  return sum
}
