/**
 * The oracle of the model test: an array of the records that a log should hold, without any files.
 */
import { assert } from '../../../base/assert.ts'

export interface ModelRecord {
  readonly offset: number
  readonly timestampMs: number
  readonly key: string | null
  readonly value: string | null
}

export interface ModelBatch {
  readonly baseOffset: number
  readonly lastOffset: number
  readonly epoch: number
  readonly records: readonly ModelRecord[]
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  readonly isTransactional: boolean
  /** Undefined for a data record. */
  readonly marker: 'commit' | 'abort' | undefined
}

const CACHED_BATCHES = 5

export class Model {
  batches: ModelBatch[] = []
  startOffset = 0
  endOffset = 0
  /** Everything below survives a power loss. */
  durableOffset = 0
  /** Everything below survives a process crash. */
  acceptedOffset = 0
  /** Below this offset, compaction may have removed superseded records. */
  compactedTo = 0
  /** The records and markers that justified those removals are below this offset. */
  outdatedBelow = 0

  add(batch: ModelBatch): void {
    assert(batch.baseOffset >= this.endOffset, 'the model grows at its end')
    this.batches.push(batch)
    this.endOffset = batch.lastOffset + 1
  }

  /** Truncates before the batch that contains `offset`. */
  truncate(offset: number): void {
    while (this.batches.length > 0 && this.batches.at(-1)!.lastOffset >= offset) {
      const batch = this.batches.pop()!
      this.endOffset = Math.min(offset, batch.baseOffset)
    }
    this.endOffset = Math.min(this.endOffset, offset)
    this.durableOffset = Math.min(this.durableOffset, this.endOffset)
    this.acceptedOffset = Math.min(this.acceptedOffset, this.endOffset)
    this.compactedTo = Math.min(this.compactedTo, this.endOffset)
    this.outdatedBelow = Math.min(this.outdatedBelow, this.endOffset)
  }

  /** Keeps only the records of [from, to) that were actually read from the log. */
  keep(read: readonly ModelRecord[], from: number, to: number): void {
    const kept = new Set(read.map(({ offset }) => offset))
    const isLeft = (offset: number) => offset < from || offset >= to || kept.has(offset)
    this.batches = this.batches.map((batch) => ({
      ...batch,
      records: batch.records.filter(({ offset }) => isLeft(offset)),
    }))
  }

  clear(offset: number): void {
    this.batches = []
    this.startOffset = this.endOffset = this.durableOffset = this.acceptedOffset = offset
    this.compactedTo = this.outdatedBelow = 0
  }

  isBoundary(offset: number): boolean {
    return !this.batches.some((batch) => batch.baseOffset < offset && offset <= batch.lastOffset)
  }

  /** Describes the model for failure messages. */
  tail(): string {
    const last = this.batches.slice(-8)
    return last
      .map(({ baseOffset, lastOffset, epoch }) => `${baseOffset}-${lastOffset}e${epoch}`)
      .join(' ')
  }

  /**
   * Returns the end of the last batch that ends below an offset, or the offset itself if it is
   * inside a batch.
   */
  endOfBatches(offset: number): number {
    let end = 0
    for (const { baseOffset, lastOffset } of this.batches) {
      if (lastOffset < offset) end = lastOffset + 1
      else if (baseOffset < offset) return offset
    }
    return end
  }

  baseOf(offset: number): number {
    for (const { baseOffset, lastOffset } of this.batches) {
      if (lastOffset >= offset) return Math.min(offset, baseOffset)
    }
    return this.endOffset
  }

  records(from: number, to: number): ModelRecord[] {
    const found: ModelRecord[] = []
    for (const { records } of this.batches) {
      for (const record of records) {
        if (record.offset >= from && record.offset < to) found.push(record)
      }
    }
    return found
  }

  /**
   * Checks that `read` has all records except those that compaction may remove, which include
   * tombstones below `tombstonesFrom`. Describes the first difference.
   */
  mismatch(
    read: readonly ModelRecord[],
    { from, to, tombstonesFrom }: { from: number; to: number; tombstonesFrom: number },
  ): string | undefined {
    const newest = new Map<string, number>()
    const aborted = this.#abortedOffsets()
    for (const { key, offset } of this.records(0, this.compactedTo)) {
      if (key !== null && !aborted.has(offset)) newest.set(key, offset)
    }
    let at = 0
    for (const record of this.records(from, to)) {
      const got = read[at]
      if (got !== undefined && got.offset === record.offset) {
        const isSame =
          got.timestampMs === record.timestampMs &&
          got.key === record.key &&
          got.value === record.value
        if (!isSame) return `offset ${record.offset}: ${show(got)} instead of ${show(record)}`
        at++
        continue
      }
      const isNewest =
        record.key === null ? !aborted.has(record.offset) : newest.get(record.key) === record.offset
      const isGone = record.key !== null && record.value === null && record.offset < tombstonesFrom
      const mayMiss = record.offset < this.compactedTo && (!isNewest || isGone)
      if (!mayMiss) return `offset ${record.offset} is missing, ${show(got)} came instead`
    }
    return at === read.length ? undefined : `${show(read[at])} is too much`
  }

  /** The offsets of aborted data records, which compaction removes. */
  #abortedOffsets(): Set<number> {
    const offsets = new Set<number>()
    const open = new Map<number, number[]>()
    for (const batch of this.batches) {
      const { producerId, marker, records } = batch
      if (!batch.isTransactional) continue
      const pending = open.getOrInsert(producerId, [])
      for (const { offset } of records) pending.push(offset)
      if (marker === undefined) continue
      if (marker === 'abort') for (const offset of pending) offsets.add(offset)
      open.delete(producerId)
    }
    return offsets
  }

  /** The last five batches of a producer in its newest epoch. */
  cached(producerId: number): ModelBatch[] {
    let found: ModelBatch[] = []
    let epoch = -1
    for (const batch of this.batches) {
      if (batch.producerId !== producerId) continue
      if (batch.producerEpoch !== epoch) found = []
      epoch = batch.producerEpoch
      if (batch.marker === undefined) found.push(batch)
    }
    return found.slice(-CACHED_BATCHES)
  }

  /** First offsets of open transactions, by producer. */
  open(to = this.endOffset): Map<number, number> {
    const open = new Map<number, number>()
    for (const batch of this.batches) {
      if (batch.baseOffset >= to) break
      if (batch.marker !== undefined) open.delete(batch.producerId)
      else if (batch.isTransactional && !open.has(batch.producerId)) {
        open.set(batch.producerId, batch.baseOffset)
      }
    }
    return open
  }

  aborted(from: number, to: number): string[] {
    const open = new Map<number, number>()
    const found: string[] = []
    for (const batch of this.batches) {
      const { producerId, baseOffset } = batch
      if (batch.marker === undefined) {
        if (batch.isTransactional && !open.has(producerId)) open.set(producerId, baseOffset)
        continue
      }
      const first = open.get(producerId)
      open.delete(producerId)
      if (first === undefined || batch.marker === 'commit') continue
      if (baseOffset >= from && first < to) found.push(`${producerId}@${first}`)
    }
    return found.sort()
  }

  epochAt(offset: number): number {
    for (const batch of this.batches) {
      if (batch.baseOffset <= offset && offset <= batch.lastOffset) return batch.epoch
    }
    return -1
  }

  /** Returns the largest leader epoch at or below the requested one, and its end offset. */
  endOfEpoch(requested: number): { epoch: number; endOffset: number } | undefined {
    const live = this.batches.filter(({ lastOffset }) => lastOffset >= this.startOffset)
    const latest = live.at(-1)?.epoch ?? -1
    if (requested > latest || live.length === 0) return { epoch: -1, endOffset: -1 }
    const higher = live.find(({ epoch }) => epoch > requested)
    if (higher === undefined) return { epoch: requested, endOffset: this.endOffset }
    const lower = live.filter(({ epoch }) => epoch <= requested).at(-1)
    const endOffset = Math.max(higher.baseOffset, this.startOffset)
    return { epoch: lower?.epoch ?? requested, endOffset }
  }
}

function show(record: ModelRecord | undefined): string {
  if (record === undefined) return 'nothing'
  return `${record.offset}:${record.key}=${record.value?.slice(0, 24)}@${record.timestampMs}`
}
