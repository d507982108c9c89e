/**
 * The idle producers of one log, packed into pages outside the V8 heap. A producer takes about 35
 * bytes, plus 13 for each further cached batch. Its entry is a length byte and packed integers.
 *
 * Invariants: the pages and their entries are sorted by producer ID, and no page is empty. A packed
 * producer has no open transaction.
 */
import { assert } from '../../../base/assert.ts'
import { PackedIntegers } from '../../../base/packed-integers.ts'
import type { Steps } from '../../../base/slices.ts'
import { Producer } from './producer.ts'

const PAGE_BYTES_MAX = 8192
/** A page grows in steps of this size, which is also more than the longest entry. */
const GROWTH_BYTES = 256
/** The objects of a page and its buffer. */
const PAGE_OVERHEAD_BYTES = 400

const scratch = Buffer.alloc(GROWTH_BYTES)

/** Writes the entry to `scratch` and returns its length. */
function pack(producer: Producer): number {
  const entry = new PackedIntegers(scratch, 1)
  entry.write(producer.producerId)
  entry.write(Math.ceil(producer.seenMs))
  entry.write(producer.epoch)
  entry.write(Number(producer.isSequenceUnknown))
  entry.write(producer.coordinatorEpoch)
  entry.write(producer.lastTimestampMs)
  entry.write(producer.lastMarkerOffset)
  for (const batch of producer.batches) {
    entry.write(batch.lastSequence)
    entry.write(batch.lastOffset)
    entry.write(batch.offsetDelta)
    entry.write(batch.timestampMs)
  }
  scratch[0] = entry.position
  return entry.position
}

function unpack(bytes: Buffer, at: number): Producer {
  const entry = new PackedIntegers(bytes, at + 1)
  const producer = new Producer(entry.read(), entry.read())
  producer.epoch = entry.read()
  producer.isSequenceUnknown = entry.read() === 1
  producer.coordinatorEpoch = entry.read()
  producer.lastTimestampMs = entry.read()
  producer.lastMarkerOffset = entry.read()
  while (entry.position < at + bytes[at]!) {
    producer.batches.push({
      lastSequence: entry.read(),
      lastOffset: entry.read(),
      offsetDelta: entry.read(),
      timestampMs: entry.read(),
    })
  }
  return producer
}

const idAt = (bytes: Buffer, at: number): number => new PackedIntegers(bytes, at + 1).read()

class Page {
  bytes: Buffer
  usedBytes = 0
  /** True if a copy of the table reads this page, which must then not change. */
  isShared = false
  // Bounds of the entries' values. Removing an entry does not tighten them.
  lastId = -1
  idleSinceMs = Number.POSITIVE_INFINITY
  liveFrom = Number.POSITIVE_INFINITY
  /** The ID and position of the last change. The next new producer usually follows it closely. */
  #changedId = 0
  #changedAt = 0

  constructor(capacityBytes: number) {
    this.bytes = Buffer.allocUnsafeSlow(capacityBytes)
  }

  /** Returns a page with no spare capacity. The producers must be sorted. */
  static of(producers: readonly Producer[]): Page {
    const page = new Page(PAGE_BYTES_MAX + GROWTH_BYTES)
    for (const producer of producers) page.insert(producer)
    page.#resize(page.usedBytes)
    return page
  }

  producers(): Producer[] {
    const { bytes } = this
    const producers: Producer[] = []
    for (let at = 0; at < this.usedBytes; at += bytes[at]!) producers.push(unpack(bytes, at))
    return producers
  }

  /** Returns the position of the first entry whose ID is not lower. */
  seek(producerId: number): number {
    const { bytes, usedBytes } = this
    if (producerId > this.lastId) return usedBytes
    let at = producerId >= this.#changedId ? this.#changedAt : 0
    while (at < usedBytes && idAt(bytes, at) < producerId) at += bytes[at]!
    return at
  }

  insert(producer: Producer): void {
    const at = this.#seekToChange(producer.producerId)
    const length = pack(producer)
    if (this.usedBytes + length > this.bytes.length) this.#resize(this.usedBytes + GROWTH_BYTES)
    if (at < this.usedBytes) this.bytes.copyWithin(at + length, at, this.usedBytes)
    for (let i = 0; i < length; i++) this.bytes[at + i] = scratch[i]!
    this.usedBytes += length
    this.lastId = Math.max(this.lastId, producer.producerId)
    this.idleSinceMs = Math.min(this.idleSinceMs, producer.idleSinceMs)
    this.liveFrom = Math.min(this.liveFrom, producer.liveFrom)
  }

  remove(producerId: number): void {
    const at = this.#seekToChange(producerId)
    const length = this.bytes[at]!
    this.bytes.copyWithin(at, at + length, this.usedBytes)
    this.usedBytes -= length
  }

  #seekToChange(producerId: number): number {
    this.#changedAt = this.seek(producerId)
    this.#changedId = producerId
    return this.#changedAt
  }

  #resize(capacityBytes: number): void {
    const bytes = Buffer.allocUnsafeSlow(capacityBytes)
    this.bytes.copy(bytes, 0, 0, this.usedBytes)
    this.bytes = bytes
  }
}

export class PackedProducers {
  #pages: Page[] = []
  #size = 0

  get size(): number {
    return this.#size
  }

  get sizeBytes(): number {
    return this.#pages.reduce((sum, page) => sum + page.bytes.length + PAGE_OVERHEAD_BYTES, 0)
  }

  /** Returns a value that no producer's field is below. */
  lowerBound(field: 'idleSinceMs' | 'liveFrom'): number {
    return this.#pages.reduce((low, page) => Math.min(low, page[field]), Number.POSITIVE_INFINITY)
  }

  /** Changes to the result have no effect on the table. */
  get(producerId: number): Producer | undefined {
    const page = this.#pages[this.#indexOf(producerId)]
    if (page === undefined) return undefined
    const at = page.seek(producerId)
    const isFound = at < page.usedBytes && idAt(page.bytes, at) === producerId
    return isFound ? unpack(page.bytes, at) : undefined
  }

  /** The table must not change during the iteration; use `copy` if it may. */
  *values(): Generator<Producer> {
    for (const page of this.#pages) yield* page.producers()
  }

  /** Returns an independent table. The two share each page until one of them changes it. */
  copy(): PackedProducers {
    const copy = new PackedProducers()
    for (const page of this.#pages) page.isShared = true
    copy.#pages = [...this.#pages]
    copy.#size = this.#size
    return copy
  }

  /** The producer must not be in the table. */
  add(producer: Producer): void {
    assert(producer.transactionStart < 0, 'a producer with an open transaction is not packed')
    const last = this.#pages.at(-1)
    const isLastFull = (last?.usedBytes ?? PAGE_BYTES_MAX) > PAGE_BYTES_MAX - GROWTH_BYTES
    if (isLastFull && producer.producerId > (last?.lastId ?? -1)) {
      this.#pages.push(new Page(last === undefined ? GROWTH_BYTES : PAGE_BYTES_MAX))
    }
    const index = this.#indexOf(producer.producerId)
    const page = this.#writable(index)
    page.insert(producer)
    this.#size++
    if (page.usedBytes <= PAGE_BYTES_MAX) return
    const lower = page.producers()
    const upper = lower.splice(lower.length >> 1)
    this.#pages.splice(index, 1, Page.of(lower), Page.of(upper))
  }

  /** The producer must be in the table. */
  delete(producerId: number): void {
    const index = this.#indexOf(producerId)
    const page = this.#writable(index)
    page.remove(producerId)
    this.#size--
    if (page.usedBytes < page.bytes.length / 4) this.#replace(index, page.producers())
  }

  /** Removes the producers that have been idle since `toMs`. The table may change between steps. */
  *expire(toMs: number, onRemoved: (producer: Producer) => void): Steps<void> {
    for (let index = this.#pages.length - 1; index >= 0; index--) {
      const page = this.#pages[index]
      if (page === undefined || page.idleSinceMs > toMs) continue
      const kept: Producer[] = []
      for (const producer of page.producers()) {
        if (producer.idleSinceMs > toMs) kept.push(producer)
        else {
          this.#size--
          onRemoved(producer)
        }
      }
      this.#replace(index, kept)
      yield
    }
  }

  #replace(index: number, producers: readonly Producer[]): void {
    if (producers.length === 0) this.#pages.splice(index, 1)
    else this.#pages[index] = Page.of(producers)
  }

  #writable(index: number): Page {
    const page = this.#pages[index]!
    if (page.isShared) this.#replace(index, page.producers())
    return this.#pages[index]!
  }

  /** Returns the index of the first page that reaches the ID, or else of the last page. */
  #indexOf(producerId: number): number {
    let low = 0
    for (let high = this.#pages.length - 1; low < high;) {
      const middle = (low + high) >> 1
      if (this.#pages[middle]!.lastId < producerId) low = middle + 1
      else high = middle
    }
    return low
  }
}
