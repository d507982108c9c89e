/** Scans a range of one partition in steps, forwards or backwards, and buffers the matches. */
import { baseOffsetAt, lastOffsetDeltaAt, RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import { OFFSET_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import type { UnexaminedRecord } from '../api/records.ts'
import { lookUpOffsets } from '../cluster/admin-requests.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import type { Work } from '../decoder/decoder-pool.ts'
import type { Fetched, JobResult, Match, Scanned, View } from '../decoder/jobs.ts'
import { MatchQueue } from '../decoder/packed-matches.ts'
import { HttpError, kafkaError } from '../server/errors.ts'
import { fetchBatches } from './fetching.ts'

/** Small enough that copying one response does not hold up the node's producers. */
const FETCH_BYTES_MAX = 512 * 1024
const FETCH_BYTES_MIN = 32 * 1024
/** A backward step that would need more than this starts again with fewer offsets. */
const WINDOW_BYTES_MAX = 4 * FETCH_BYTES_MAX
const GROWTH = 4
const NO_MATCHES = new MatchQueue({ matches: [] }, -1)

export interface OffsetRange {
  readonly partition: number
  readonly fromOffset: number
  /** Exclusive. */
  readonly toOffset: number
}

export interface ScanContext {
  readonly cluster: UserCluster
  readonly signal: AbortSignal
  readonly view: View
  readonly isReadCommitted: boolean
  readonly isBackward: boolean
  /** Runs a job in the caller's lane of the decoder pool. */
  decode(work: Work): Promise<JobResult>
}

interface Window {
  readonly fetched: readonly Fetched[]
  readonly fromOffset: number
  readonly toOffset: number
}

export class PartitionScan {
  readonly whole: OffsetRange
  /** The matches that have not been delivered yet, in the order of the scan. */
  matches = NO_MATCHES
  /** The timestamp of the last scanned record. */
  reachedTimestampMs: number | undefined
  failure: HttpError | undefined
  readonly #context: ScanContext
  /** The offsets that have not been scanned. */
  #fromOffset: number
  #toOffset: number
  /** Steps start small, because a page needs only a few records from each partition. */
  #matchesMax: number
  readonly #stepMatchesMax: number
  #fetchBytes = FETCH_BYTES_MIN
  /** The number of offsets in the next backward step. */
  #span: number
  /** The unexamined offsets that are part of `rest`. The request that continues counts those. */
  #pendingUnexamined: number[] = []
  #unexaminedCount = 0
  /** The totals of all steps but the last, and that step's own. */
  readonly #scannedEarlier = { scannedRecords: 0, scannedBytes: 0 }
  #scannedLast: Scanned = { scannedRecords: 0, scannedBytes: 0 }
  #firstUnexamined: UnexaminedRecord | undefined

  constructor(
    context: ScanContext,
    range: OffsetRange,
    expectedMatches: number,
    stepMatchesMax: number,
  ) {
    this.#context = context
    this.whole = range
    this.#fromOffset = range.fromOffset
    this.#toOffset = range.toOffset
    this.#stepMatchesMax = stepMatchesMax
    this.#matchesMax = Math.min(expectedMatches, stepMatchesMax)
    this.#span = this.#matchesMax
  }

  get canAdvance(): boolean {
    return this.failure === undefined && this.#fromOffset < this.#toOffset
  }

  /** The offsets that a later request must scan, including those of undelivered matches. */
  get rest(): OffsetRange {
    const next = this.matches.first?.offset
    const { partition } = this.whole
    const range = { partition, fromOffset: this.#fromOffset, toOffset: this.#toOffset }
    if (next === undefined) return range
    return this.#context.isBackward
      ? { ...range, toOffset: next + 1 }
      : { ...range, fromOffset: next }
  }

  /** Leaves out the records that are part of `rest`. The request that continues counts those. */
  scanned(field: keyof Scanned): number {
    return (
      this.#scannedEarlier[field] + (this.matches.first?.scannedBefore ?? this.#scannedLast)[field]
    )
  }

  /** The covered records that the filter could not examine. */
  get unexamined(): { readonly count: number; readonly first: UnexaminedRecord | undefined } {
    const { fromOffset, toOffset } = this.rest
    const pending = this.#pendingUnexamined.filter((one) => one >= fromOffset && one < toOffset)
    this.#unexaminedCount += this.#pendingUnexamined.length - pending.length
    this.#pendingUnexamined = pending
    const count = this.#unexaminedCount
    return { count, first: count === 0 ? undefined : this.#firstUnexamined }
  }

  /** Removes the next match, and lets go of the job's result after the last one. */
  take(): Match | undefined {
    const match = this.matches.shift()
    if (this.matches.first === undefined) this.matches = NO_MATCHES
    return match
  }

  /**
   * Scans one step, once all matches have been taken. An error that concerns only this partition is
   * kept in `failure`.
   */
  async advance(): Promise<JobResult | undefined> {
    try {
      return await this.#step()
    } catch (error) {
      // A missing permission or an invalid filter ends the whole scan.
      const isGeneral = error instanceof HttpError && /AUTH|LOGIN|FILTER/.test(error.code)
      if (!(error instanceof HttpError) || isGeneral) throw error
      if (error.code === 'OFFSET_OUT_OF_RANGE') await this.#skipDeleted(error)
      else this.failure = error
      return undefined
    }
  }

  /** Retention or DeleteRecords may remove the start of the range during the scan. */
  async #skipDeleted(error: HttpError): Promise<void> {
    const { cluster, view } = this.#context
    const { partition } = this.whole
    const lookup = { topic: view.topic, partitions: [partition], isReadCommitted: false }
    const start = (await lookUpOffsets(cluster, { ...lookup, at: 'earliest' })).get(partition)
    if (typeof start !== 'number' || start <= this.#fromOffset) this.failure = error
    else this.#fromOffset = Math.min(start, this.#toOffset)
  }

  async #step(): Promise<JobResult | undefined> {
    const { decode, view, isBackward } = this.#context
    const window = await (isBackward ? this.#lastWindow() : this.#firstWindow())
    if (window === undefined) return undefined
    const { partition } = this.whole
    const job = { ...view, ...window, partition, isBackward, matchesMax: this.#matchesMax }
    const result = await decode(job)
    if (isBackward) this.#toOffset = result.reachedOffset
    else this.#fromOffset = result.reachedOffset
    this.matches = new MatchQueue(result, partition)
    this.#scannedEarlier.scannedRecords += this.#scannedLast.scannedRecords
    this.#scannedEarlier.scannedBytes += this.#scannedLast.scannedBytes
    this.#scannedLast = { scannedRecords: result.scannedRecords, scannedBytes: result.scannedBytes }
    const { unexaminedOffsets, unexaminedReason: reason } = result
    if (reason !== undefined) {
      this.#firstUnexamined ??= { partition, offset: String(unexaminedOffsets[0]), reason }
      // A partition advances only when it has no undelivered match, so earlier offsets are covered.
      this.#unexaminedCount += this.#pendingUnexamined.length
      this.#pendingUnexamined = [...unexaminedOffsets]
    }
    this.reachedTimestampMs = result.reachedTimestampMs ?? this.reachedTimestampMs
    this.#matchesMax = Math.min(2 * this.#matchesMax, this.#stepMatchesMax)
    this.#fetchBytes = Math.min(GROWTH * this.#fetchBytes, FETCH_BYTES_MAX)
    return result
  }

  async #firstWindow(): Promise<Window> {
    const fromOffset = this.#fromOffset
    const { nextOffset, ...fetched } = await this.#fetch(fromOffset)
    return { fetched: [fetched], fromOffset, toOffset: Math.min(nextOffset, this.#toOffset) }
  }

  /** A log can be read only forwards, so this guesses where a window of the right size starts. */
  async #lastWindow(): Promise<Window | undefined> {
    const toOffset = this.#toOffset
    const fromOffset = Math.max(this.#fromOffset, toOffset - this.#span)
    const fetched: Fetched[] = []
    let sizeBytes = 0
    let offset = fromOffset
    while (offset < toOffset) {
      if (sizeBytes > WINDOW_BYTES_MAX) {
        this.#span = Math.max(1, Math.floor((offset - fromOffset) / GROWTH))
        return undefined
      }
      const { nextOffset, ...one } = await this.#fetch(offset)
      fetched.push(one)
      sizeBytes += one.bytes.length
      offset = nextOffset
    }
    // Aim a little below one full response, but never at less than a batch, which is read whole.
    const head = fetched[0]!.bytes
    const isEmpty = head.length < RECORDS_AT
    const headOffset = isEmpty ? fromOffset : baseOffsetAt(head, 0)
    const offsets = offset - headOffset
    const fitting = (0.8 * FETCH_BYTES_MAX * offsets) / Math.max(1, sizeBytes)
    const batchSpan = isEmpty ? 1 : lastOffsetDeltaAt(head, 0) + 1
    this.#span = Math.floor(Math.min(Math.max(fitting, batchSpan), GROWTH * this.#span, toOffset))
    // The window takes in all of its first batch, which the next step would otherwise read again.
    const startOffset = Math.max(this.#fromOffset, Math.min(fromOffset, headOffset))
    return { fetched, fromOffset: startOffset, toOffset }
  }

  async #fetch(offset: number): Promise<Fetched & { readonly nextOffset: number }> {
    const { cluster, signal, view, isReadCommitted } = this.#context
    const { topic } = view
    const { partition } = this.whole
    signal.throwIfAborted()
    const from = { topic, partition, offset, maxBytes: this.#fetchBytes, isReadCommitted }
    const { bytes, aborted, nextOffset } = await fetchBatches(cluster, from)
    // Just after an election, the new leader's high watermark can be below the end of the range.
    if (nextOffset <= offset) {
      const message = `The leader of ${topic}-${partition} returned nothing at offset ${offset}`
      throw kafkaError(OFFSET_NOT_AVAILABLE, message)
    }
    return { bytes, aborted, nextOffset }
  }
}
