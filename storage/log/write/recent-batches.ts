/**
 * The latest batches of a log's active segment, in the node's ring buffer. The journal, followers
 * and consumers that keep up copy them from here, without a file read or another CRC check. The
 * batches fall into three consecutive parts:
 *
 * - Stored batches are in the segment file too, and may be overwritten here at any time.
 * - Deferred batches are part of the log, but are written to the file later, so that many share
 *   one system call. The journal makes them durable. `LogFile` reads them from here.
 * - Gathered batches were appended in this turn. A failed write removes them from the log.
 *
 * Invariants: deferred batches are never dropped. If they cannot be written, they move to memory of
 * their own, and the log accepts no appends until they have been.
 */
import { assert } from '../../../base/assert.ts'
import {
  BASE_OFFSET_AT,
  LEADER_EPOCH_AT,
  writeInt32,
  writeInt64,
} from '../../../base/wire/batch/batch-layout.ts'
import { RecentMemory, type RingUser } from '../files/recent-memory.ts'
import { type DeferredBytes, type LogFile, WRITE_BYTES_MAX } from '../files/shared-resources.ts'
import type { LogState } from '../state/log-state.ts'

/** Consumers read committed batches below this size from the file, once they are stored there. */
const SMALL_BYTES = 8192

/** What a replica reads from memory. */
export type RecentReader = Pick<RecentBatches, 'bytesFrom' | 'copy' | 'onCommitted' | 'forget'>

export interface RecentOwner {
  /** See `RingUser.evict`. */
  evict(): void
  /** Called when the file has received all deferred batches. */
  onStored(): void
}

export class RecentBatches implements RingUser, DeferredBytes {
  queuedAt = 0
  /** The segment file has the bytes below this position. */
  storedBytes = 0
  readonly #state: LogState
  readonly #owner: RecentOwner
  #memory: RecentMemory
  /** The file that the deferred batches belong to, while there are any. */
  #file: LogFile | undefined = undefined
  #deferredTo = 0
  /**
   * For each batch, the log end offset and the size of the segment before it was appended. Both
   * arrays have one more entry, for the end of the last batch.
   */
  readonly #offsets: number[] = []
  readonly #positions: number[] = []
  /** The position of each batch in the ring. */
  readonly #sources: number[] = []
  /** Without a replica that reports its high watermark, nobody reads stored batches from here. */
  #committedOffset = Number.POSITIVE_INFINITY

  constructor(state: LogState, owner: RecentOwner) {
    this.#state = state
    this.#owner = owner
    this.#memory = state.shared.recent
  }

  get deferredBytes(): number {
    return this.#file === undefined ? 0 : this.#deferredTo - this.storedBytes
  }

  /** The size of the deferred and the gathered batches. */
  get unwrittenBytes(): number {
    return this.#sources.length === 0 ? 0 : this.#positions.at(-1)! - this.storedBytes
  }

  /** A write of the deferred batches has failed. */
  get isStranded(): boolean {
    return this.#memory !== this.#state.shared.recent
  }

  evict(): void {
    this.#owner.evict()
  }

  /**
   * Adds a batch at the end of the active segment, with the given offsets and epoch. The log's
   * state must not include it yet. With `isStored`, the file already has it.
   */
  add(
    source: Buffer,
    at: number,
    sizeBytes: number,
    firstOffset: number,
    lastOffset: number,
    leaderEpoch: number,
    isStored: boolean,
  ): void {
    const memory = this.#memory
    const { active, offsets } = this.#state
    const position = active.sizeBytes
    const wasWritten = this.unwrittenBytes === 0
    assert(!this.isStranded && (wasWritten || !isStored), 'batches are written in order')
    const sources = this.#sources
    if (sources.length === 0) {
      this.#offsets.push(offsets.end)
      this.#positions.push(position)
      this.storedBytes = position
    } else if (!memory.isIntact(sources[sources.length >> 1]!)) this.#dropFirst(this.#firstIntact())
    assert(this.#positions.at(-1) === position, 'the batches are contiguous')
    const ringPosition = memory.add(source, at, sizeBytes)
    const index = memory.indexOf(ringPosition)
    writeInt64(memory.buffer, index + BASE_OFFSET_AT, firstOffset)
    writeInt32(memory.buffer, index + LEADER_EPOCH_AT, leaderEpoch)
    sources.push(ringPosition)
    this.#offsets.push(lastOffset + 1)
    this.#positions.push(position + sizeBytes)
    if (isStored) {
      this.storedBytes = position + sizeBytes
      return
    }
    memory.unwrittenBytes += sizeBytes
    if (!wasWritten) return
    this.queuedAt = ringPosition
    memory.enqueue(this)
  }

  #firstIntact(): number {
    const index = this.#sources.findIndex((position) => this.#memory.isIntact(position))
    return index < 0 ? this.#sources.length : index
  }

  #dropFirst(count: number): void {
    assert(this.#positions[count]! <= this.storedBytes, 'only stored batches are dropped')
    for (const list of [this.#sources, this.#offsets, this.#positions]) list.splice(0, count)
  }

  /** Turns the gathered batches into deferred ones. `file` must be open. */
  defer(file: LogFile): void {
    this.#file = file
    this.#deferredTo = this.#positions.at(-1)!
    file.deferred = this
  }

  /** Writes the deferred batches to their file. Throws StorageError, and may be repeated. */
  store(): void {
    const file = this.#file
    if (file === undefined) return
    try {
      this.#write(file, this.#deferredTo)
    } catch (error) {
      this.#leaveRing()
      throw error
    }
    this.#file = file.deferred = undefined
    if (this.isStranded && this.unwrittenBytes === 0) this.clear()
    this.#owner.onStored()
  }

  /** Writes the gathered batches to the file, which has all earlier ones. Throws StorageError. */
  storeGathered(file: LogFile): void {
    assert(this.#file === undefined, 'no batch is deferred')
    this.#write(file, this.#positions.at(-1)!)
  }

  #write(file: LogFile, to: number): void {
    const { deps, shared } = this.#state
    const { clock, probe } = deps
    const from = this.storedBytes
    const sizeBytes = to - from
    const startedMs = clock.monotonicMs()
    const first = floorOf(this.#positions, from)
    if (this.#runEnd(first, to) >= to) {
      const start = this.#memory.indexOf(this.#sources[first]!)
      file.opened().write(this.#memory.buffer, start, start + sizeBytes, from)
    } else {
      assert(sizeBytes <= WRITE_BYTES_MAX, 'the batches fit in the write buffer')
      this.copyBytes(shared.writeBuffer, 0, sizeBytes, from)
      file.opened().write(shared.writeBuffer, 0, sizeBytes, from)
    }
    file.isDirty = true
    probe.writeSeconds.observe((clock.monotonicMs() - startedMs) / 1000)
    this.storedBytes = to
    this.#onRemoved(sizeBytes)
    this.onCommitted(this.#committedOffset)
  }

  #onRemoved(unwrittenBytes: number): void {
    this.#memory.unwrittenBytes -= unwrittenBytes
    if (this.unwrittenBytes === 0) this.#memory.dequeue(this)
  }

  /** Moves the unwritten batches to memory of their own, so that other logs can use the ring. */
  #leaveRing(): void {
    if (this.isStranded) return
    const { unwrittenBytes, storedBytes } = this
    this.forget()
    const own = new RecentMemory(unwrittenBytes)
    this.copyBytes(own.buffer, 0, unwrittenBytes, storedBytes)
    for (const i of this.#sources.keys()) this.#sources[i] = this.#positions[i]! - storedBytes
    this.#memory.unwrittenBytes -= unwrittenBytes
    this.#memory.dequeue(this)
    this.#memory = own
  }

  /** Removes the gathered batches, which start at `position`. */
  dropGathered(position: number): void {
    const sizeBytes = this.#positions.at(-1)! - position
    const count = floorOf(this.#positions, position)
    this.#sources.length = count
    this.#offsets.length = this.#positions.length = count + 1
    this.#onRemoved(sizeBytes)
    if (count === 0 || (this.isStranded && this.#file === undefined)) this.clear()
  }

  /** Drops all batches, before the end of the log changes in another way than by `add`. */
  clear(): void {
    assert(this.unwrittenBytes === 0, 'all batches are stored')
    this.#sources.length = this.#offsets.length = this.#positions.length = 0
    this.#memory = this.#state.shared.recent
  }

  /** Drops the stored batches. */
  forget(): void {
    if (this.unwrittenBytes === 0) this.clear()
    else this.#dropFirst(floorOf(this.#positions, this.storedBytes))
  }

  /**
   * Drops the batches once all are stored and committed, if the last one is small. Otherwise
   * thousands of idle logs could each keep many entries.
   */
  onCommitted(highWatermark: number): void {
    this.#committedOffset = highWatermark
    const count = this.#sources.length
    if (count === 0 || this.#offsets[count]! > highWatermark) return
    const end = this.#positions[count]!
    if (end === this.storedBytes && end - this.#positions[count - 1]! < SMALL_BYTES) this.clear()
  }

  /** Whether the segment's bytes from `position` on are in memory. */
  hasBytesFrom(position: number): boolean {
    if (this.#sources.length === 0) return false
    const index = floorOf(this.#positions, position)
    return index >= 0 && this.#memory.isIntact(this.#sources[index]!)
  }

  /** Copies bytes of the segment that are in memory, and returns the count, as a file read does. */
  copyBytes(target: Uint8Array, start: number, length: number, position: number): number {
    const positions = this.#positions
    const memory = this.#memory
    const end = Math.min(position + length, positions.at(-1)!)
    for (let from = position, index = floorOf(positions, from); from < end;) {
      assert(memory.isIntact(this.#sources[index]!), 'the batch is still in memory')
      const to = Math.min(end, this.#runEnd(index, end))
      const at = memory.indexOf(this.#sources[index]!) + from - positions[index]!
      memory.buffer.copy(target, start + from - position, at, at + to - from)
      while (positions[index]! < to) index++
      from = to
    }
    return Math.max(0, end - position)
  }

  /** The end of the batches from `index` on that are adjacent in memory, searched up to `limit`. */
  #runEnd(index: number, limit: number): number {
    const positions = this.#positions
    const sources = this.#sources
    const shift = sources[index]! - positions[index]!
    const bufferEnd = positions[index]! + this.#memory.bytesAfter(sources[index]!)
    const end = Math.min(limit, bufferEnd)
    let next = index + 1
    while (positions[next]! < end && sources[next]! - positions[next]! === shift) next++
    return positions[next]!
  }

  /**
   * Counts the bytes of whole batches from `offset` up to `upTo`. The first batch may exceed
   * `limitBytes`. Returns 0 if no batch in memory starts at `offset`.
   */
  bytesFrom(offset: number, upTo: number, limitBytes: number): number {
    const offsets = this.#offsets
    const positions = this.#positions
    if (offset >= upTo || offsets.length === 0) return 0
    const first = floorOf(offsets, offset)
    const last = floorOf(offsets, upTo)
    if (first < 0 || offsets[first] !== offset || last === first) return 0
    if (!this.#memory.isIntact(this.#sources[first]!)) return 0
    const start = positions[first]!
    const fitting = floorOf(positions, start + limitBytes)
    return positions[Math.max(first + 1, Math.min(last, fitting))]! - start
  }

  /**
   * Copies the batches that `bytesFrom` measured, and returns the offset after them. No log may be
   * appended to between the two calls.
   */
  copy(offset: number, sizeBytes: number, target: Buffer, at: number): number {
    const start = this.#positions[floorOf(this.#offsets, offset)]!
    this.copyBytes(target, at, sizeBytes, start)
    const next = floorOf(this.#positions, start + sizeBytes)
    assert(this.#positions[next] === start + sizeBytes, 'whole batches were counted')
    return this.#offsets[next]!
  }
}

/** The index of the last value that is at most `value`, or -1. Most searches end near the end. */
function floorOf(values: readonly number[], value: number): number {
  let high = values.length - 1
  if (values[high]! <= value) return high
  if (high > 0 && values[high - 1]! <= value) return high - 1
  let low = -1
  while (high - low > 1) {
    const middle = (low + high) >> 1
    if (values[middle]! <= value) low = middle
    else high = middle
  }
  return low
}
