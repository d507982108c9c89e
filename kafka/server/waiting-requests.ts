/**
 * The requests of one connection that wait for worker threads, and those that arrived after them.
 * Nothing of a request is decided until it leaves this queue, which it does in order.
 */
import {
  type BatchSummaries,
  type BatchTask,
  SUMMARIZE,
} from '../../base/wire/batch/batch-summary.ts'
import { WireError } from '../../base/wire/reader.ts'
import { produce as produceApi } from '../api/00-produce.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { Applicant, Claim } from './admission.ts'
import type { ServerDeps } from './deps.ts'

export interface WaitingRequest {
  readonly lent: Buffer
  readonly sizeBytes: number
  readonly receivedMs: number
  readonly claim: Claim | undefined
  /** Undefined while a worker has the request. */
  summaries: BatchSummaries | undefined
  /** The size of the recompressed records in `summaries`. */
  heldBytes: number
}

/** A smaller request expands to at most about 12 MB, so a second pass over it is not worth it. */
const TINY_BYTES = 512
const NONE: BatchSummaries = new Map()

export class WaitingRequests {
  readonly requests: WaitingRequest[] = []
  readonly #deps: ServerDeps
  #owner: Applicant | undefined

  constructor(deps: ServerDeps, owner: Applicant) {
    this.#deps = deps
    this.#owner = owner
  }

  /** Returns the batches of a Produce request, if they are worth a worker thread. */
  tasksOf(
    permissions: ClientPermissions,
    buffer: Buffer,
    start: number,
    end: number,
  ): BatchTask[] | undefined {
    const { workers, header, reader, produce } = this.#deps
    if (workers === undefined || end - start < Math.min(workers.worthBytes, TINY_BYTES))
      return undefined
    try {
      header.parse(buffer, start, end)
      const version = header.apiVersion
      if (header.apiKey !== produceApi.key || !produceApi.serves(version)) return undefined
      header.openBody(reader, buffer, end, produceApi.isFlexible(version))
      return produce.tasksOf(permissions, version, reader, start, workers.worthBytes)
    } catch (error) {
      // The request is rejected when its turn comes.
      if (error instanceof WireError) return undefined
      throw error
    }
  }

  /** Copies the frame, to whose start `tasks` refer. */
  add(
    frame: Buffer,
    receivedMs: number,
    tasks: readonly BatchTask[] | undefined,
    claim: Claim | undefined,
  ): void {
    const { pool, memory, workers } = this.#deps
    const lent = pool.lend(frame.length)
    const sizeBytes = frame.copy(lent)
    const summaries = tasks ? undefined : NONE
    const request: WaitingRequest = { lent, sizeBytes, receivedMs, claim, summaries, heldBytes: 0 }
    memory.requestBytes += lent.length
    this.requests.push(request)
    if (tasks === undefined) return
    workers!.run(SUMMARIZE, lent.subarray(0, sizeBytes), tasks, (results = NONE) => {
      request.summaries = results
      for (const { recompressed } of results.values())
        request.heldBytes += recompressed?.length ?? 0
      memory.take(request.heldBytes)
      if (this.#owner !== undefined) this.#owner.onAdmitted()
      else this.#release(request)
    })
  }

  /** Passes the requests that are ready to `handle`, until it returns false. */
  handleReady(handle: (request: WaitingRequest) => boolean): void {
    const { requests } = this
    while (requests[0]?.summaries && handle(requests[0])) this.#release(requests.shift()!)
  }

  /** Returns the credit of the requests that no worker has. */
  returnCredit(): void {
    for (const one of this.requests) if (one.summaries) this.#deps.admission.release(one.claim)
  }

  /** Drops the requests. One that a worker has keeps its memory until the job ends. */
  close(): void {
    this.#owner = undefined
    for (const request of this.requests.splice(0)) if (request.summaries) this.#release(request)
  }

  #release({ lent, claim, heldBytes }: WaitingRequest): void {
    const { memory, pool, admission } = this.#deps
    admission.release(claim)
    memory.requestBytes -= lent.length
    memory.release(heldBytes)
    pool.giveBack(lent)
  }
}
